package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// maxLogLines is the capacity of the log queue. A line is a few hundred bytes long.
	maxLogLines = 1000
	// logWriteWait is how long Write waits until its line is written. After one such wait, lines
	// are queued without waiting until all are written.
	logWriteWait = 100 * time.Millisecond
	// logFlushWait is the timeout for flushing the queue at exit.
	logFlushWait = time.Second
)

// logBuffer wraps standard error in a process that runs nodes, so that logging never blocks a node.
// If the reader of standard error hangs or exits, or the log file's disk is full or hangs, lines
// are dropped and counted.
//
// Normally Write returns only after the line has been written. This keeps the log complete up to a
// crash, which the Go runtime reports directly on standard error.
type logBuffer struct {
	out     io.Writer
	notices io.Writer     // writes the number of dropped lines to out, in the log format
	lines   chan logLine  // nil: the process runs no node
	closed  chan struct{} // closed by stopWriter
	behind  atomic.Bool
	dropped atomic.Uint64
}

type logLine struct {
	text []byte
	done chan struct{} // closed when the line was written or dropped
}

// startWriter starts the goroutine that writes to out, until stopWriter. It also ignores SIGPIPE,
// so that a broken pipe causes a write error instead of killing the process.
func (l *logBuffer) startWriter(out, notices io.Writer) {
	signal.Ignore(syscall.SIGPIPE) // see package os/signal, SIGPIPE
	l.out = out
	l.notices = notices
	l.lines = make(chan logLine, maxLogLines)
	l.closed = make(chan struct{})
	go l.writeLines()
}

func (l *logBuffer) writeLines() {
	reported := uint64(0)
	for {
		var next logLine
		select {
		case next = <-l.lines:
		case <-l.closed:
			return
		}
		if dropped := l.dropped.Load(); dropped > reported {
			const notice = "snakes: dropped %d log lines because they could not be written\n"
			if _, err := fmt.Fprintf(l.notices, notice, dropped-reported); err == nil {
				reported = dropped
			}
		}
		if _, err := l.out.Write(next.text); err != nil {
			l.dropped.Add(1)
		}
		close(next.done)
		if len(l.lines) == 0 {
			l.behind.Store(false)
		}
	}
}

// Write implements io.Writer. It never returns an error.
func (l *logBuffer) Write(text []byte) (int, error) {
	next := logLine{bytes.Clone(text), make(chan struct{})}
	select {
	case l.lines <- next:
	default:
		l.dropped.Add(1)
		return len(text), nil
	}
	if !l.behind.Load() && !closedWithin(next.done, logWriteWait) {
		l.behind.Store(true)
	}
	return len(text), nil
}

// stopWriter flushes the queue and stops the goroutine, unless it is stuck in a write. It must be
// called only once.
func (l *logBuffer) stopWriter() {
	l.flush()
	close(l.closed)
}

// flush waits up to logFlushWait for the queued lines to be written.
func (l *logBuffer) flush() {
	last := logLine{done: make(chan struct{})}
	select {
	case l.lines <- last:
		closedWithin(last.done, logFlushWait)
	default: // the queue is full, because a write hangs
	}
}

// closedWithin waits until done is closed, and reports whether that happened within limit.
func closedWithin(done <-chan struct{}, limit time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(limit):
		return false
	}
}

// hasTerminal reports whether this process has a controlling terminal, which sends it SIGHUP when
// it is closed. Systems without such terminals send no SIGHUP.
func hasTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	_ = terminal.Close() // nothing was written
	return true
}

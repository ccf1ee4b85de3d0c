package main

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// blocked is a writer that hangs until the channel is closed.
type blocked struct {
	until chan bool
	bytes.Buffer
}

func (b *blocked) Write(text []byte) (int, error) {
	<-b.until
	return b.Buffer.Write(text)
}

func TestLogThatTakesNothingIsWaitedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := &blocked{until: make(chan bool)}
		var log logBuffer
		log.startWriter(reader, reader)
		defer func() { close(log.closed); synctest.Wait() }()
		began := time.Now()
		for i := range 3 * maxLogLines {
			fmt.Fprintf(&log, "line %d\n", i)
		}
		log.flush()
		if took := time.Since(began); took > logWriteWait+logFlushWait {
			t.Errorf("it was waited for %v", took)
		}
		dropped := log.dropped.Load()
		if want := uint64(2*maxLogLines - 1); dropped != want {
			t.Errorf("dropped %d lines, want %d: as many as have no room", dropped, want)
		}

		close(reader.until)
		synctest.Wait()
		fmt.Fprintln(&log, "the last line")
		text := reader.String() // no write had to wait
		if !strings.HasPrefix(text, "line 0\n") || !strings.HasSuffix(text, "the last line\n") || !strings.Contains(text, fmt.Sprintf("dropped %d log lines", dropped)) {
			t.Errorf("the log does not tell what happened: %.200s ... %s", text, text[max(0, len(text)-200):])
		}
	})
}

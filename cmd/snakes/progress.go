package main

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// progress draws a progress line on a terminal. Without a terminal it prints nothing.
type progress struct {
	out     io.Writer // nil: no terminal
	name    string
	printed time.Time
}

func newProgress(out io.Writer, name string) *progress {
	if !isTerminal(out) {
		out = nil
	}
	return &progress{out: out, name: name}
}

// showShare shows the finished share of a task, from 0 to 1.
func (p *progress) showShare(done, perSecond float64) {
	p.draw(func() string { return formatBar(p.name, done, perSecond) })
}

// showBytes shows how many bytes were moved, for a task of unknown size.
func (p *progress) showBytes(bytes int64, perSecond float64) {
	p.draw(func() string { return fmt.Sprintf("%-7.7s %d bytes %9.0f/s", p.name, bytes, perSecond) })
}

// draw redraws the line, at most five times a second. It disables line wrapping (DECAWM), which
// would leave fragments behind on a narrow terminal.
func (p *progress) draw(line func() string) {
	if p.out == nil || time.Since(p.printed) < 200*time.Millisecond {
		return
	}
	p.printed = time.Now()
	fmt.Fprint(p.out, "\r\x1b[?7l"+line()+"\x1b[K\x1b[?7h")
}

// clear removes the line, so that the next output starts there.
func (p *progress) clear() {
	if p.out != nil {
		fmt.Fprint(p.out, "\r\x1b[K")
	}
}

// formatBar returns a progress bar of less than 80 characters. The name and percentage come first,
// so that they are visible on a narrow terminal.
func formatBar(name string, done, perSecond float64) string {
	const width = 40
	done = min(max(done, 0), 1)
	full := int(done * width)
	return fmt.Sprintf("%-7.7s %3.0f %% [%s%s] %9.0f/s",
		name, 100*done, strings.Repeat("#", full), strings.Repeat(".", width-full), perSecond)
}

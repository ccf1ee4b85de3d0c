package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/mattn/go-isatty"
)

// Progress draws a progress line on a terminal. Without a terminal it prints nothing.
type Progress struct {
	out     io.Writer // nil: no terminal
	name    string
	printed time.Time
}

// NewProgress returns the progress line of the task name.
func NewProgress(out io.Writer, name string) *Progress {
	if !IsTerminal(out) {
		out = nil
	}
	return &Progress{out: out, name: name}
}

// ShowShare shows the finished share of a task, from 0 to 1.
func (p *Progress) ShowShare(done, perSecond float64) {
	p.Draw(func() string { return formatBar(p.name, done, perSecond) })
}

// ShowBytes shows how many bytes were moved, for a task of unknown size.
func (p *Progress) ShowBytes(bytes int64, perSecond float64) {
	p.Draw(func() string { return fmt.Sprintf("%-7.7s %d bytes %9.0f/s", p.name, bytes, perSecond) })
}

// Draw redraws the line, at most five times a second. It disables line wrapping (DECAWM), which
// would leave fragments behind on a narrow terminal.
func (p *Progress) Draw(line func() string) {
	if p.out == nil || time.Since(p.printed) < 200*time.Millisecond {
		return
	}
	p.printed = time.Now()
	fmt.Fprint(p.out, "\r\x1b[?7l"+line()+"\x1b[K\x1b[?7h")
}

// Clear removes the line, so that the next output starts there.
func (p *Progress) Clear() {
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

// IsTerminal reports whether stream is a file that is open on a terminal.
func IsTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && isatty.IsTerminal(file.Fd())
}

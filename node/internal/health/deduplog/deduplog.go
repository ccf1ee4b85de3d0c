package deduplog

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/health/events"
)

const (
	repeatInterval = 30 * time.Second // minimum time between lines about the same failure
	maxFailures    = 1000             // maximum number of entries in a failureHistory
)

// dedupLogger is a logger that suppresses repeated failures and redacts keys, which are user data.
// A repeated warning or error is logged at most once per repeatInterval, with the number of
// suppressed lines. At debug level nothing is suppressed or redacted. The lines that it writes are
// also recorded as events.
type dedupLogger struct {
	hclog.Logger
	history *failureHistory // nil if the logger only redacts keys
	events  *events.Log     // nil if lines are not recorded as events
	// part and implied are this logger's name and implied fields, as they appear in events.
	part    string
	implied []any
}

// Redact returns a logger that only redacts keys. It is for the lines about single requests.
func Redact(log hclog.Logger) hclog.Logger { return &dedupLogger{Logger: log} }

// New wraps log in the root logger of a node, which records its lines in events.
func New(log hclog.Logger, events *events.Log) hclog.Logger {
	return &dedupLogger{Logger: log, history: newFailureHistory(), events: events, part: "node"}
}

// WithFreshHistory returns a logger that does not suppress lines that log has already written. It
// is for the results of operator actions, which should be logged every time.
func WithFreshHistory(log hclog.Logger) hclog.Logger {
	if d, ok := log.(*dedupLogger); ok {
		fresh := *d
		fresh.history = newFailureHistory()
		return &fresh
	}
	return log
}

// failureHistory tracks recently logged failures.
type failureHistory struct {
	now func() time.Time

	mu    sync.Mutex // guards lines
	lines map[string]*loggedLine
}

func newFailureHistory() *failureHistory {
	return &failureHistory{now: time.Now, lines: make(map[string]*loggedLine)}
}

type loggedLine struct {
	at      time.Time // when the line was last written
	omitted uint64    // number of repetitions suppressed since then
}

// shouldWrite reports whether to write line now, and if so, how many repetitions were suppressed
// since it was last written.
func (h *failureHistory) shouldWrite(line string) (omitted uint64, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.now()
	last := h.lines[line]
	if last != nil && now.Sub(last.at) < repeatInterval {
		last.omitted++
		return 0, false
	}
	if last == nil && len(h.lines) >= maxFailures {
		clear(h.lines)
	}
	if last != nil {
		omitted = last.omitted
	}
	h.lines[line] = &loggedLine{at: now}
	return omitted, true
}

// Two lines describe the same failure if their identityFields are equal and their messageFields
// differ only in numbers and quoted text. Numbers are ignored because they include ephemeral ports,
// and quoted text because it may be arbitrary client input.
var (
	identityFields = []string{"node", "id", "method", "status", "awaited", "max_size", "token"}
	messageFields  = []string{"error", "file", "line", "panic", "stack"}
)

var varyingText = regexp.MustCompile(`[0-9a-f:.]*[0-9][0-9a-f:.]*|"(\\.|[^"\\])*"`)

// Log implements hclog.Logger.
func (d *dedupLogger) Log(level hclog.Level, message string, fields ...any) {
	if d.IsDebug() || level < hclog.Info {
		d.write(level, message, fields)
		return
	}
	fields = withoutKeys(fields)
	if level < hclog.Warn || d.history == nil {
		d.write(level, message, fields)
		return
	}
	var line strings.Builder
	fmt.Fprintf(&line, "%s %d %s", d.Name(), level, message)
	for i := 0; i+1 < len(fields); i += 2 {
		name, _ := fields[i].(string)
		switch {
		case slices.Contains(identityFields, name):
			fmt.Fprintf(&line, " %v", fields[i+1])
		case slices.Contains(messageFields, name):
			line.WriteString(varyingText.ReplaceAllString(fmt.Sprint(" ", fields[i+1]), "0"))
		}
	}
	omitted, ok := d.history.shouldWrite(line.String())
	if !ok {
		return
	}
	if omitted > 0 {
		fields = append(fields, "repeated", omitted)
	}
	d.write(level, message, fields)
}

func (d *dedupLogger) write(level hclog.Level, message string, fields []any) {
	d.Logger.Log(level, message, fields...)
	if d.events != nil {
		d.events.Add(d.part, level, message, d.implied, fields)
	}
}

// Debug implements hclog.Logger.
func (d *dedupLogger) Debug(message string, fields ...any) { d.Log(hclog.Debug, message, fields...) }

// Info implements hclog.Logger.
func (d *dedupLogger) Info(message string, fields ...any) { d.Log(hclog.Info, message, fields...) }

// Warn implements hclog.Logger.
func (d *dedupLogger) Warn(message string, fields ...any) { d.Log(hclog.Warn, message, fields...) }

// Error implements hclog.Logger.
func (d *dedupLogger) Error(message string, fields ...any) { d.Log(hclog.Error, message, fields...) }

// With implements hclog.Logger.
func (d *dedupLogger) With(fields ...any) hclog.Logger {
	fields = withoutKeys(fields)
	implied := slices.Concat(d.implied, fields)
	return &dedupLogger{d.Logger.With(fields...), d.history, d.events, d.part, implied}
}

// Named implements hclog.Logger.
func (d *dedupLogger) Named(name string) hclog.Logger {
	return &dedupLogger{d.Logger.Named(name), d.history, d.events, name, d.implied}
}

// ResetNamed implements hclog.Logger.
func (d *dedupLogger) ResetNamed(name string) hclog.Logger {
	return &dedupLogger{d.Logger.ResetNamed(name), d.history, d.events, name, d.implied}
}

// keyText matches keys in the text of a field: in file names, after the word "key", and in the
// names of conflict records. After "key", a word that starts with a slash is a path, not a key.
var keyText = regexp.MustCompile(`(keys[/\\][0-9a-f]{2}[/\\])[^\s:"]+|` +
	`(\bkey "?)[\w.~:@%-][\w.~:@%/-]*("?:)|(-/lost/)[\w.~:@%/-]*[\w.~@%-]`)

// withoutKeys returns a copy of fields in which the field "key" is removed, and keys in other
// fields are replaced with "...".
func withoutKeys(fields []any) []any {
	kept := make([]any, 0, len(fields)+2)
	for i := 0; i+1 < len(fields); i += 2 {
		name := fields[i]
		value := fields[i+1]
		if name == "key" {
			continue
		}
		text, isText := value.(string)
		if err, isError := value.(error); isError {
			text = err.Error()
			isText = true
		}
		if isText && keyText.MatchString(text) {
			value = keyText.ReplaceAllString(text, "${1}${2}${4}...${3}")
		}
		kept = append(kept, name, value)
	}
	return kept
}

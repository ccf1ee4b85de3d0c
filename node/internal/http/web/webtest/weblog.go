package webtest

import (
	"bytes"
	"encoding/json"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// Lines collects the lines of a JSON logger.
type Lines struct {
	mu     sync.Mutex // guards buffer
	buffer bytes.Buffer
}

// Write implements io.Writer.
func (l *Lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buffer.Write(b)
}

// Take returns the lines collected so far, and clears them.
func (l *Lines) Take(t testing.TB) (taken []map[string]any) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range bytes.Lines(l.buffer.Bytes()) {
		var facts map[string]any
		if err := json.Unmarshal(line, &facts); err != nil {
			t.Fatalf("log line %q: %v", line, err)
		}
		taken = append(taken, facts)
	}
	l.buffer.Reset()
	return taken
}

// String returns the collected lines as text, without clearing them.
func (l *Lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buffer.String()
}

// Log returns a logger at the given level, and the lines that it writes.
func Log(level hclog.Level) (*Lines, hclog.Logger) {
	l := new(Lines)
	return l, hclog.New(&hclog.LoggerOptions{Output: l, Level: level, JSONFormat: true})
}

package slowlog

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/token"
)

const (
	// DefaultThreshold and DefaultLength are the defaults of Redis.
	DefaultThreshold = 10 * time.Millisecond
	DefaultLength    = 128
	// MaxLength limits the number of entries, and so the memory of the log to about 6 MiB.
	MaxLength = 1024

	maxArgs     = 32
	maxArgBytes = 128
)

// Entry is one slow command.
type Entry struct {
	// ID increases with each entry. Finished is the time at which the command finished.
	ID       int64
	Finished time.Time
	Took     time.Duration
	// Args starts with the name of the command. It must not be modified.
	Args [][]byte
	// Addr, ClientName and Grant describe the client.
	Addr, ClientName string
	Grant            token.Grant
}

// Log is a list of slow commands. It is safe for concurrent use.
type Log struct {
	threshold atomic.Int64 // a time.Duration

	mu      sync.Mutex // guards the fields below
	entries []Entry    // oldest first
	length  int
	nextID  int64
}

// New returns an empty log with the default settings.
func New() *Log {
	l := &Log{length: DefaultLength}
	l.SetThreshold(DefaultThreshold)
	return l
}

// Threshold returns the duration from which a command is slow. A negative one disables the log.
func (l *Log) Threshold() time.Duration { return time.Duration(l.threshold.Load()) }

// SetThreshold sets what [Log.Threshold] returns.
func (l *Log) SetThreshold(d time.Duration) { l.threshold.Store(int64(d)) }

// Length returns how many entries the log keeps.
func (l *Log) Length() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.length
}

// SetLength sets how many entries the log keeps, from 0 to MaxLength.
func (l *Log) SetLength(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.length = n
	l.dropOldest()
}

// dropOldest removes the entries that exceed the length. l is locked.
func (l *Log) dropOldest() {
	excess := max(0, len(l.entries)-l.length)
	clear(l.entries[:excess])
	l.entries = l.entries[excess:]
}

// IsSlow reports whether a command with the given duration belongs in the log.
func (l *Log) IsSlow(took time.Duration) bool {
	threshold := l.Threshold()
	return threshold >= 0 && took >= threshold
}

// Add assigns an ID to e and adds it. It keeps shortened copies of e.Args and e.ClientName.
func (l *Log) Add(e Entry) {
	e.Args = shorten(e.Args)
	e.ClientName = strings.Clone(e.ClientName[:min(len(e.ClientName), maxArgBytes)])
	l.mu.Lock()
	defer l.mu.Unlock()
	e.ID = l.nextID
	l.nextID++
	l.entries = append(l.entries, e)
	l.dropOldest()
}

// shorten returns a copy of args that is limited in the same way as in Redis.
func shorten(args [][]byte) [][]byte {
	kept := make([][]byte, min(len(args), maxArgs))
	for i := range kept {
		switch arg := args[i]; {
		case i == maxArgs-1 && len(args) > maxArgs:
			kept[i] = fmt.Appendf(nil, "... (%d more arguments)", len(args)-i)
		case len(arg) > maxArgBytes:
			kept[i] = fmt.Appendf(nil, "%s... (%d more bytes)", arg[:maxArgBytes], len(arg)-maxArgBytes)
		default:
			kept[i] = bytes.Clone(arg)
		}
	}
	return kept
}

// Redact returns the name of a command and a placeholder for its arguments.
func Redact(args [][]byte) [][]byte {
	if len(args) == 1 {
		return args
	}
	return [][]byte{args[0], []byte("(redacted)")}
}

// Entries returns the entries that a viewer may see, newest first.
func (l *Log) Entries(viewer token.Grant) (entries []Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range slices.Backward(l.entries) {
		if viewer.Role == token.Monitor {
			e.Args = Redact(e.Args)
		} else if !viewer.Covers(e.Grant) {
			continue
		}
		entries = append(entries, e)
	}
	return entries
}

// Reset removes the entries of the clients whose keys the holder of a grant may read.
func (l *Log) Reset(by token.Grant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = slices.DeleteFunc(l.entries, func(e Entry) bool { return by.Covers(e.Grant) })
}

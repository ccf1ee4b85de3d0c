package events

import (
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// MaxEvents is the maximum number of events in a [Log].
const MaxEvents = 500

// Event is a log line that was recorded as an event.
type Event struct {
	// Number identifies the event within its Log. The first is 1.
	Number uint64
	Time   time.Time
	// Level is info, warn or error.
	Level string
	// Component is the component that logged the event, such as "membership".
	Component string
	// Message holds the constant log message.
	Message string
	// Fields are the key/value fields of the line. The map is shared and must not be modified.
	Fields map[string]string
}

// Log keeps the latest events. It is safe for concurrent use.
type Log struct {
	mu      sync.Mutex    // guards the fields below
	kept    []Event       // oldest first
	last    uint64        // number of the latest event
	changed chan struct{} // closed and replaced when an event is added
}

// New returns an empty Log.
func New() *Log { return &Log{changed: make(chan struct{})} }

// After returns the retained events whose numbers are greater than number, oldest first. The caller
// owns the slice. changed is closed when the next event is added.
func (l *Log) After(number uint64) (events []Event, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := sort.Search(len(l.kept), func(i int) bool { return l.kept[i].Number > number })
	return slices.Clone(l.kept[i:]), l.changed
}

// hiddenFields are omitted from events, because they may reveal details of the machine.
var hiddenFields = []string{"file", "path", "directory", "stack", "seeds"}

// Add records a log line as an event, dropping the oldest event if the Log is full. Lines below
// level info are ignored. Each element of fields is a list of alternating keys and values, as in
// hclog.
func (l *Log) Add(part string, level hclog.Level, message string, fields ...[]any) {
	if level < hclog.Info || level > hclog.Error {
		return
	}
	e := Event{Time: time.Now(), Level: level.String(), Component: part, Message: message}
	e.Fields = make(map[string]string)
	for _, pairs := range fields {
		for i := 0; i+1 < len(pairs); i += 2 {
			name := fmt.Sprint(pairs[i])
			if !slices.Contains(hiddenFields, name) && (name != "error" || part != "disk") {
				e.Fields[name] = fmt.Sprint(pairs[i+1])
			}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	e.Number = l.last
	if len(l.kept) == MaxEvents {
		l.kept = slices.Delete(l.kept, 0, 1)
	}
	l.kept = append(l.kept, e)
	close(l.changed)
	l.changed = make(chan struct{})
}

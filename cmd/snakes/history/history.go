package history

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

// Kind is the type of an operation.
type Kind string

// The kinds of operations.
const (
	Put    Kind = "put"
	Remove Kind = "delete"
	Get    Kind = "get"
	// Add increments a number. Its Value is the result.
	Add Kind = "add"
	// Take deletes a value and returns it, like GETDEL.
	Take Kind = "getdel"
)

// Outcome is the result of a finished operation, as its client knows it.
type Outcome string

const (
	// Done means that a write was acknowledged, or that a read found a value.
	Done Outcome = "done"
	// Absent means that a Get or Take found no value.
	Absent Outcome = "absent"
	// Refused means that the operation had no effect: the status was 4xx, or "written" was false.
	Refused Outcome = "refused"
	// Unknown means that there was no response, or an inconclusive one. A write may then take
	// effect at any later time.
	Unknown Outcome = "unknown"
)

// Setting is the workload and the consistency levels that all clients of a key use. Different
// settings never share a key.
type Setting struct {
	Letter string // is part of the keys
	R, W   string // the query strings, empty for the default level
	// Quorate is true if every read quorum overlaps every write quorum. Operations must then be
	// linearizable, and only one side of a network partition may serve them.
	Quorate bool
	// Conditional is true if most writes are conditional on the version that was seen last.
	Conditional bool
	// Redis is true if clients use the Redis protocol, which reports no versions. Counts is true if
	// they only increment.
	Redis, Counts bool
	// Mixed is true if plain writes, updates and transactions of both protocols share a key.
	Mixed bool
}

// String implements fmt.Stringer.
func (s Setting) String() string {
	switch {
	case s.Mixed:
		return "plain writes mixed with updates"
	case s.Redis:
		return "Redis commands"
	case s.Counts:
		return "increments over HTTP"
	}
	name := func(parameter, query string) string {
		if query == "" {
			return "default " + parameter
		}
		return query[1:]
	}
	return name("w", s.W) + ", " + name("r", s.R)
}

// Settings are all settings, by their letters.
var Settings = map[string]Setting{
	"d": {Letter: "d", Quorate: true},
	"q": {Letter: "q", R: "?r=quorum", W: "?w=quorum", Quorate: true},
	"c": {Letter: "c", Quorate: true, Conditional: true},
	"a": {Letter: "a", R: "?r=1", W: "?w=all"},
	"o": {Letter: "o", R: "?r=1", W: "?w=1"},
	"s": {Letter: "s", Quorate: true, Redis: true},
	"n": {Letter: "n", Quorate: true, Redis: true, Counts: true},
	"i": {Letter: "i", Quorate: true, Counts: true},
	"m": {Letter: "m", Quorate: true, Mixed: true},
}

// Operation is one request of a client and its result. Times are relative to the start of the
// history.
type Operation struct {
	Client  int
	Node    int // the coordinator
	Kind    Kind
	Key     string
	Setting string // its letter
	// Via describes how an operation on a mixed key was sent.
	Via   string `json:",omitempty"`
	Value uint64 // the number of the value that was written or returned, 0 if none
	// Conditional is true if the put was to replace the value Expected at the version After. Both
	// are zero if the key was to be absent.
	Conditional bool            `json:",omitempty"`
	Expected    uint64          `json:",omitempty"`
	After       version.Version `json:",omitzero"`
	// Existing is the value that made the condition fail, 0 if the node did not return it.
	Existing   uint64 `json:",omitempty"`
	Start      time.Duration
	End        time.Duration
	Outcome    Outcome
	Version    version.Version // of the value that was written or returned, zero if not reported
	Status     int             // 0 if there was no response
	Note       string          // why the response is invalid by itself, empty if it is valid
	Why        string          // the node's explanation of a server error, or why there was no response
	Overloaded bool            `json:",omitempty"` // the node reported that it is overloaded
}

// String implements fmt.Stringer.
func (o Operation) String() string {
	text := fmt.Sprintf("%v-%v client %d at n%d: %s %s",
		o.Start.Round(time.Microsecond), o.End.Round(time.Microsecond), o.Client, o.Node, o.Kind, o.Key)
	if o.Start == math.MaxInt64 {
		text = "final state of " + o.Key + ":"
	}
	if o.Value != 0 {
		text += fmt.Sprintf(" value %d", o.Value)
	}
	if o.Conditional && o.Expected == 0 {
		text += " if absent"
	} else if o.Conditional {
		text += fmt.Sprintf(" if value is %d", o.Expected)
	}
	if o.Via != "" {
		text += " via " + o.Via
	}
	text += fmt.Sprintf(": %s (%d)", o.Outcome, o.Status)
	if o.Existing != 0 {
		text += fmt.Sprintf(", found value %d", o.Existing)
	}
	if !o.Version.IsZero() {
		text += fmt.Sprintf(" at %v", o.Version)
	}
	if o.Why != "" {
		text += ": " + o.Why
	}
	return text
}

// mayHaveWritten reports whether o is a write that may have had an effect.
func (o Operation) mayHaveWritten() bool { return o.Kind != Get && o.Outcome != Refused }

// precondition returns the HTTP header of a conditional put.
func (o Operation) precondition() http.Header {
	if o.Expected == 0 {
		return http.Header{"If-None-Match": {"*"}}
	}
	return http.Header{"If-Match": {`"` + o.After.String() + `"`}}
}

// Answered reports whether the node executed the operation.
func (o Operation) Answered() bool { return o.Outcome == Done || o.Outcome == Absent }

// History holds the operations of one round. It is safe for concurrent use.
type History struct {
	began time.Time

	mu         sync.Mutex // guards the fields below
	values     uint64     // the number of the last value that was assigned to a put
	Operations []Operation
}

// New returns an empty history that starts now.
func New() *History { return &History{began: time.Now()} }

// Now returns the time since the history started.
func (h *History) Now() time.Duration { return h.At(time.Now()) }

// At converts t to a time relative to the start of the history.
func (h *History) At(t time.Time) time.Duration { return t.Sub(h.began) }

// Do sends the request of an operation with ask, and records the result. Each put gets a unique
// value.
func (h *History) Do(o Operation, ask func(method, body string) Response) Operation {
	if o.Kind == Put {
		h.mu.Lock()
		h.values++
		o.Value = h.values
		h.mu.Unlock()
		if Settings[o.Setting].Mixed {
			o.Value *= valueSpacing
		}
	}
	o = o.Do(h.Now, ask)
	h.Record(o)
	return o
}

// Record adds an operation that has finished.
func (h *History) Record(o Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Operations = append(h.Operations, o)
}

// Do sends the request of o with ask, and returns o with the result. now returns the time of the
// history.
func (o Operation) Do(now func() time.Duration, ask func(method, body string) Response) Operation {
	method := http.MethodGet
	body := ""
	switch {
	case o.Kind == Put && strings.Contains(o.Key, counted):
		method = http.MethodPut
		body = strconv.FormatUint(o.Value, 10)
	case o.Kind == Put:
		method = http.MethodPut
		body = valueOf(o.Key, o.Value, sizeOf(o.Key, o.Value))
	case o.Kind == Remove:
		method = http.MethodDelete
	case o.Kind == Add:
		method = http.MethodPost
	}
	o.Start = now()
	a := ask(method, body)
	o.End = now()
	a.fillIn(&o)
	return o
}

// Len returns the number of operations.
func (h *History) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.Operations)
}

// Answered returns how many operations the nodes have executed.
func (h *History) Answered() (count int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, o := range h.Operations {
		if o.Answered() {
			count++
		}
	}
	return count
}

// Keys returns the keys of all operations with the letters of their settings.
func (h *History) Keys() map[string]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	keys := map[string]string{}
	for _, o := range h.Operations {
		keys[o.Key] = o.Setting
	}
	return keys
}

// Save writes one line of JSON for each operation.
func (h *History) Save(w io.Writer) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	encoder := json.NewEncoder(w)
	for _, o := range h.Operations {
		if err := encoder.Encode(o); err != nil {
			return err
		}
	}
	return nil
}

// minValue is the length of the shortest value: a number of 16 hexadecimal digits, and a newline.
const minValue = 17

// valueOf returns the value with the given number. Values differ throughout their length, so a
// mixture of two is detected.
func valueOf(key string, number uint64, size int) string {
	value := fmt.Appendf(make([]byte, 0, size+minValue), "%016x\n", number)
	random := rand.New(rand.NewPCG(number, uint64(len(key))))
	for len(value) < size {
		value = fmt.Appendf(value, "%016x\n", random.Uint64())
	}
	return string(value[:size])
}

// counted is part of every key whose values are decimal numbers.
const counted = "count"

// NumberOf returns the number of a value of key, and an error if the value is corrupt.
func NumberOf(key, value string) (uint64, error) {
	if strings.Contains(key, counted) {
		return strconv.ParseUint(value, 10, 64)
	}
	if len(value) < minValue {
		return 0, fmt.Errorf("a value of %d bytes that no client wrote: %.40q", len(value), value)
	}
	number, err := strconv.ParseUint(value[:minValue-1], 16, 64)
	if err != nil || value != valueOf(key, number, len(value)) || len(value) != sizeOf(key, number) {
		return number, fmt.Errorf("a value of %d bytes that no client wrote, starting with %.40q", len(value), value)
	}
	return number, nil
}

// sizeOf returns the size of the value with the given number. Keys that contain "bulk" have values
// of 64 KiB. For keys that contain "any", each power of two up to 64 KiB is equally likely. Other
// keys mostly have small values.
func sizeOf(key string, number uint64) int {
	random := rand.New(rand.NewPCG(number, 0))
	switch {
	case strings.Contains(key, "bulk"):
		return 64 << 10
	case strings.Contains(key, "any"):
		least := 16 << random.IntN(12)
		return least + 1 + random.IntN(least)
	case random.IntN(40) == 0:
		return minValue + random.IntN(64<<10)
	}
	return minValue + random.IntN(500)
}

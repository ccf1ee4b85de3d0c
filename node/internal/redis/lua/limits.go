package lua

import (
	"fmt"
	"strings"
	"time"
)

// Limits bounds the resources of one [Machine].
type Limits struct {
	// Time is the highest reading of Clock at which the script may continue.
	Time time.Duration
	// Clock returns the time that the script has used so far, normally its CPU time.
	Clock func() time.Duration
	// Memory is the total number of bytes that the script may allocate, including garbage.
	Memory int
	// Reserve, if not nil, is called before the allocations reach a total that it has not granted yet.
	// It may block, and grants at least that total. An error interrupts the script.
	Reserve func(total int) (granted int, err error)
}

// LimitError reports that a script exceeded its limits or was cancelled. Scripts cannot catch it.
type LimitError struct{ text string }

// Error implements error.
func (e *LimitError) Error() string { return e.text }

// Work is measured in steps. Steps only schedule clock checks, so the costs are rough estimates.
const (
	stepTime      = 10 * time.Nanosecond
	stepsPerCheck = 4096
	// bulkBytesPerStep applies to copying, comparing and hashing, and loopBytesPerStep to loops that
	// handle one byte at a time.
	bulkBytesPerStep = 128
	loopBytesPerStep = 8
	// slowSteps is the cost of an operation that can take microseconds, such as formatting a number.
	slowSteps = 100
)

// Approximate sizes in bytes.
const (
	// valueBytes is a Value together with the number or string header that it points to.
	valueBytes    = 32
	tableBytes    = 100
	entryBytes    = 120
	functionBytes = 100
	errorBytes    = 100
)

// Work charges steps of about 10 ns each, and aborts the script if it is out of time.
func (m *Machine) Work(steps int) {
	m.steps -= steps
	if m.steps < 0 {
		m.checkTime(steps)
	}
}

// CheckTime aborts the script if it is out of time. Call it after work of unknown cost.
func (m *Machine) CheckTime() { m.checkTime(0) }

// checkTime aborts the script unless it has time left for the upcoming steps. Looking ahead keeps a
// long operation that cannot be interrupted from starting.
func (m *Machine) checkTime(upcoming int) {
	m.steps = stepsPerCheck
	if m.limits.Clock()+time.Duration(upcoming)*stepTime > m.limits.Time {
		m.abort("the script exceeded its CPU time limit of %v", m.limits.Time)
	}
	select {
	case <-m.cancelled:
		m.abort("the script was cancelled")
	default:
	}
}

// Alloc charges memory that the script is about to allocate, and the time to fill it. It aborts the
// script if that exceeds a limit.
func (m *Machine) Alloc(bytes int) {
	if bytes < 0 || bytes > m.limits.Memory-m.allocated {
		m.abort("the script exceeded its memory limit of %d bytes", m.limits.Memory)
	}
	m.allocated += bytes
	if m.allocated > m.granted && m.limits.Reserve != nil {
		granted, err := m.limits.Reserve(m.allocated)
		if err != nil {
			m.Interrupt(err)
		}
		m.granted = granted
	}
	m.Work(1 + bytes/bulkBytesPerStep)
}

func (m *Machine) abort(format string, args ...any) {
	m.aborted = true
	panic(&LimitError{fmt.Sprintf(format, args...)})
}

// chargeScan charges the time to hash or compare v, which matters for long strings.
func (m *Machine) chargeScan(v Value) {
	if s, ok := v.(string); ok {
		m.Work(len(s) / bulkBytesPerStep)
	}
}

// shortList is the length up to which a list of values counts as a small temporary.
const shortList = 8

// join returns a new list with the values of head followed by those of tail.
func (m *Machine) join(head, tail []Value) []Value {
	n := len(head) + len(tail)
	if n > shortList {
		m.Alloc(n * valueBytes)
	}
	return append(append(make([]Value, 0, n), head...), tail...)
}

// countWhile returns the length of the longest prefix of s whose bytes all satisfy matches.
func (m *Machine) countWhile(s string, matches func(byte) bool) int {
	for i := range len(s) {
		if !matches(s[i]) {
			return i
		}
		if i%4 == 0 {
			m.Work(1)
		}
	}
	return len(s)
}

// buffer builds a string and charges its capacity to a machine.
type buffer struct {
	machine *Machine
	text    strings.Builder
}

func (b *buffer) write(s string) {
	if len(s) > b.text.Cap()-b.text.Len() {
		b.machine.Alloc(b.text.Cap() + len(s)) // Grow doubles the capacity and adds len(s).
		b.text.Grow(len(s))
	}
	b.machine.Work(1 + len(s)/bulkBytesPerStep)
	b.text.WriteString(s)
}

// String returns the text written so far.
func (b *buffer) String() string { return b.text.String() }

// byteString returns the string that consists of the byte c.
func byteString(c byte) string { return string([]byte{c}) }

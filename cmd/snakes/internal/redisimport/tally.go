package redisimport

import (
	"errors"
	"fmt"
	"sync"
)

// Counts is the number of keys for each result. SCAN can return a key twice, which then counts
// twice.
type Counts struct {
	Copied      uint64 `json:"copied"`
	Existing    uint64 `json:"existing"`    // kept because of Config.IfAbsent
	Expired     uint64 `json:"expired"`     // expired or were deleted during the copy
	Unsupported uint64 `json:"unsupported"` // have a type that the target lacks
	Failed      uint64 `json:"failed"`      // are too large or unreadable, or were rejected
}

// Total returns the number of keys that have been processed.
func (c Counts) Total() uint64 { return c.Copied + c.Existing + c.Expired + c.Unsupported + c.Failed }

// result selects a field of Counts.
type result int

const (
	resultCopied result = iota
	resultExisting
	resultExpired
	resultUnsupported
	resultFailed
)

// outcome is the final result for a key. It implements error so that a step can return it.
type outcome struct {
	result result
	reason string // set if the key is reported individually
}

// Error implements error.
func (o outcome) Error() string { return o.reason }

func failed(format string, args ...any) outcome {
	return outcome{result: resultFailed, reason: fmt.Sprintf(format, args...)}
}

// tally counts outcomes. It is safe for concurrent use.
type tally struct {
	onSkip  func(name, reason string)
	onFound func(name string) // called for each key that the source has; may be nil

	mu     sync.Mutex // guards the fields below
	counts [resultFailed + 1]uint64
}

func (t *tally) add(r *record, o outcome) {
	t.mu.Lock()
	t.counts[o.result]++
	t.mu.Unlock()
	if o.result != resultExpired && t.onFound != nil {
		t.onFound(r.name)
	}
	if o.reason != "" {
		t.onSkip(r.name, o.reason)
	}
}

// settle counts err if it is an outcome, and otherwise returns it.
func (t *tally) settle(r *record, err error) error {
	if o, isOutcome := errors.AsType[outcome](err); isOutcome {
		t.add(r, o)
		return nil
	}
	return err
}

func (t *tally) snapshot() Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.counts
	return Counts{n[resultCopied], n[resultExisting], n[resultExpired], n[resultUnsupported], n[resultFailed]}
}

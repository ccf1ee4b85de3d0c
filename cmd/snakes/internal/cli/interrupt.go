package cli

import (
	"context"
	"errors"
)

// ErrInterrupted is returned by a client command after SIGTERM or Ctrl-C.
var ErrInterrupted = errors.New("interrupted")

// Interruptible returns the result of read, or ErrInterrupted if ctx is done first. A read from
// standard input cannot be cancelled, so it continues in the background until the process exits.
func Interruptible[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := read()
		done <- result{value, err}
	}()
	select {
	case <-ctx.Done():
		var none T
		return none, ErrInterrupted
	case r := <-done:
		return r.value, r.err
	}
}

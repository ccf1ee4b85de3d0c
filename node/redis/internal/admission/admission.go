package admission

import (
	"context"

	"github.com/protocol7/snakes/node/internal/backpressure"
)

// Limit is a limiter that all clients of a node share. It is safe for concurrent use.
type Limit struct {
	*backpressure.Limiter
	// OnOverload is called whenever Admit fails.
	OnOverload func()
}

// Admit acquires n, waiting briefly if necessary. The caller releases the same amount.
func (l Limit) Admit(n int64) error {
	err := l.Acquire(context.Background(), n)
	if err != nil {
		l.OnOverload()
	}
	return err
}

// Reservation is the memory that one connection holds from a Limit. It is not safe for concurrent use.
type Reservation struct {
	limit Limit
	held  int64
}

// NewReservation returns an empty Reservation.
func (l Limit) NewReservation() Reservation { return Reservation{limit: l} }

// Held returns the number of reserved bytes.
func (r *Reservation) Held() int64 { return r.held }

// Grow reserves n more bytes.
func (r *Reservation) Grow(n int64) error {
	if r.held > 0 {
		return r.Extend(n)
	}
	err := r.limit.Admit(n)
	if err == nil {
		r.held += n
	}
	return err
}

// Extend is Grow for a connection that holds memory of the same Limit, here or in another Reservation.
func (r *Reservation) Extend(n int64) error {
	if err := r.limit.Extend(context.Background(), n); err != nil {
		r.limit.OnOverload()
		return err
	}
	r.held += n
	return nil
}

// TryGrow is Grow for optional memory. A failure does not count as an overload.
func (r *Reservation) TryGrow(n int64) bool {
	if r.limit.Acquire(context.Background(), n) != nil {
		return false
	}
	r.held += n
	return true
}

// ShrinkTo releases all but n bytes.
func (r *Reservation) ShrinkTo(n int64) {
	if r.held > n {
		r.limit.Release(r.held - n)
		r.held = n
	}
}

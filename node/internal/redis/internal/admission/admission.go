package admission

import (
	"context"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
)

// Limit is one application's share of a limiter. It is safe for concurrent use.
type Limit struct {
	backpressure.Share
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

// Account is all the memory that one connection holds from a limiter. Because it knows the total,
// the connection never waits for itself. It is not safe for concurrent use.
type Account struct {
	// Limit may be replaced at any time. The new one applies once the account has been empty.
	Limit *Limit

	charged *Limit
	held    int64
}

// NewReservation returns an empty Reservation.
func (a *Account) NewReservation() Reservation { return Reservation{account: a} }

// Reservation is the part of an Account that has one purpose.
type Reservation struct {
	account *Account
	held    int64
}

// Held returns the number of reserved bytes.
func (r *Reservation) Held() int64 { return r.held }

// Grow reserves n more bytes.
func (r *Reservation) Grow(n int64) error {
	err := r.GrowOptionally(context.Background(), n)
	if err != nil {
		r.account.charged.OnOverload()
	}
	return err
}

// TryGrow is GrowOptionally without waiting. It reports whether it has succeeded.
func (r *Reservation) TryGrow(n int64) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return r.GrowOptionally(ctx, n) == nil
}

// GrowOptionally is Grow for optional memory. A failure does not count as an overload.
func (r *Reservation) GrowOptionally(ctx context.Context, n int64) error {
	a := r.account
	if a.held == 0 {
		a.charged = a.Limit
	}
	if err := a.charged.Extend(ctx, a.held, n); err != nil {
		return err
	}
	a.held += n
	r.held += n
	return nil
}

// ShrinkTo releases all but n bytes.
func (r *Reservation) ShrinkTo(n int64) {
	if r.held > n {
		r.account.charged.Release(r.held - n)
		r.account.held -= r.held - n
		r.held = n
	}
}

package backpressure

import (
	"context"
	"sync/atomic"
)

// Admission is a context that carries the capacity that its request has acquired. It is safe for concurrent use.
type Admission struct {
	context.Context
	Share Share
	Cost  int64

	hasEnded atomic.Bool
}

// End releases the capacity, unless it has been released before.
func (a *Admission) End() {
	if !a.hasEnded.Swap(true) {
		a.Share.Release(a.Cost)
	}
}

type admissionKey struct{}

// Value implements context.Context.
func (a *Admission) Value(key any) any {
	if key == (admissionKey{}) {
		return a
	}
	return a.Context.Value(key)
}

// EndAdmission ends the admission that ctx carries, if any. A request calls it before a wait that puts no load on
// the node, so that unrelated requests are not rejected meanwhile.
func EndAdmission(ctx context.Context) {
	if a, ok := ctx.Value(admissionKey{}).(*Admission); ok {
		a.End()
	}
}

// IsAdmitted reports whether ctx carries an admission that has not ended.
func IsAdmitted(ctx context.Context) bool {
	a, ok := ctx.Value(admissionKey{}).(*Admission)
	return ok && !a.hasEnded.Load()
}

package access

import (
	"context"
	"errors"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// maxTrims is how often a write makes space for itself. Concurrent writes may take that space first.
const maxTrims = 10

// TrimFunc deletes the oldest revisions of the keys with a prefix if excess returns a positive number of bytes. It
// returns false if those keys have no history, or if an excess remains.
type TrimFunc func(ctx context.Context, prefix string, excess func() int64) bool

// trimHistory deletes revisions if the scope has reached its size limit, and reports whether a write may fit now.
func (p *Policy) trimHistory(ctx context.Context) bool {
	if p.meter == nil || p.meter.trim == nil {
		return false
	}
	return p.meter.trim(ctx, p.Grant.Prefix, func() int64 { return p.meter.excess(p.Grant.MaxSize) })
}

// excess returns how many bytes the scope must lose so that a write is admitted. It may be negative.
func (m *meter) excess(limit int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.measure(limit)
	return m.stored + m.pending - limit + 1
}

// admitOrTrim is admit, but does not reject a write because of the space that revisions take.
func (p *Policy) admitOrTrim(ctx context.Context, w Write) (reservation, error) {
	for trims := 0; ; trims++ {
		reserved, err := p.admit(w.Key, len(w.Value), w.Delete)
		if err == nil || !errors.Is(err, errkind.ErrQuota) || trims == maxTrims || !p.trimHistory(ctx) {
			return reserved, err
		}
	}
}

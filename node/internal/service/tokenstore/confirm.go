package tokenstore

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/token"
)

const (
	// Period is how long a confirmation lasts from the start of its read. It also limits the wait of a request. All
	// releases in a cluster must use the same value.
	Period = 3 * time.Second
	// renewInterval leaves a read two seconds before requests have to wait for it.
	renewInterval = time.Second
	// retryInterval is the time between the starts of two reads if the first has failed.
	retryInterval = 250 * time.Millisecond
	// idleTime is how long after the last use of a stored token the renewals stop.
	idleTime = time.Minute
)

// ErrUnconfirmed is the retryable error for a token whose validity this node cannot determine.
var ErrUnconfirmed = errkind.Errorf(errkind.ErrNoQuorum,
	"This node cannot confirm the token with a majority of the members, so it did not execute the request. "+
		"Retry, or use another node.")

// confirmation is the state after an attempt to confirm the record. It is immutable. Its times are uptimes.
type confirmation struct {
	// clusterID and expires are from the last successful attempt.
	clusterID string
	expires   time.Duration
	// isFailing and started describe the last attempt.
	isFailing bool
	started   time.Duration
	// replaced is closed when the state changes.
	replaced chan struct{}
}

// ConfirmFunc is the type of [Store.Confirm].
type ConfirmFunc func(ctx context.Context, text string, grant token.Grant, need Need) (token.Grant, error)

// Unavailable returns the ConfirmFunc of a node whose data is not open. It fails with the result of reject for every
// token that may be stored.
func Unavailable(reject func() error) ConfirmFunc {
	return func(_ context.Context, text string, grant token.Grant, _ Need) (token.Grant, error) {
		if token.LooksStored(text) {
			return grant, reject()
		}
		return grant, nil
	}
}

// Confirm returns the grant with which a request may run, or the zero Grant if its token is invalid. grant is the
// result of looking up text in Config.Tokens. Confirm waits for at most Period. The error is ErrUnconfirmed.
func (s *Store) Confirm(ctx context.Context, text string, grant token.Grant, need Need) (token.Grant, error) {
	f := facts{source: sourceOf(grant), need: need}
	f.mayBeStored = f.source == inRecord || f.source == nowhere && s.mayBeStored(text)
	if !f.mayBeStored {
		return grant, nil
	}
	s.noteUse()
	arrived := s.cfg.Uptime()
	for {
		// The tokens are published before their confirmation, so they must be read after it.
		c := s.confirmation.Load()
		if f.source == nowhere || grant.IsRevoked() {
			grant = s.cfg.Tokens.Load().Lookup(text)
			f.source = sourceOf(grant)
		}
		f.isConfirmed = arrived < c.expires && c.clusterID == s.cfg.Cluster().ClusterID
		f.isFailing = c.isFailing
		f.hasWaited = f.hasWaited || c.isFailing && c.started >= arrived
		switch decide(f) {
		case accept:
			return grant, nil
		case reject:
			return token.Grant{}, nil
		case unavailable:
			return grant, ErrUnconfirmed
		}
		select {
		case <-c.replaced:
		case <-time.After(arrived + Period - s.cfg.Uptime()):
			f.hasWaited = true
		case <-ctx.Done():
			return grant, ErrUnconfirmed
		}
	}
}

func sourceOf(grant token.Grant) source {
	switch {
	case grant.Role == token.None:
		return nowhere
	case grant.IsStored():
		return inRecord
	}
	return inFile
}

func (s *Store) mayBeStored(text string) bool {
	return text != "" && (token.LooksStored(text) || s.hasRecord())
}

// noteUse keeps the renewals running. It writes once per renewal, so that CPUs rarely contend for the flag.
func (s *Store) noteUse() {
	if s.isUsed.Load() {
		return
	}
	s.isUsed.Store(true)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Run follows the node's own copy of the record, and renews the confirmation while stored tokens are in use, until
// ctx is done.
func (s *Store) Run(ctx context.Context) {
	var activeUntil time.Duration
	if s.HasTokens() { // they may have been revoked while this node was down
		s.noteUse()
	}
	for ctx.Err() == nil {
		s.followDisk()
		now := s.cfg.Uptime()
		if s.isUsed.Swap(false) || s.hasConnections() {
			activeUntil = now + idleTime
		}
		// A failure is retried even without requests, because local writes do not wait while it is the last result.
		if now < activeUntil || s.confirmation.Load().isFailing {
			next := now + s.renew(ctx, now)
			_ = sleep.For(ctx, next-s.cfg.Uptime()) // the loop checks ctx
			continue
		}
		select {
		case <-s.wake:
		case <-time.After(renewInterval):
		case <-ctx.Done():
		}
	}
}

// hasConnections reports whether a revocation would have to end a connection or a stream.
func (s *Store) hasConnections() bool {
	set := s.cfg.Tokens.Load()
	return set != nil && s.HasTokens() && slices.ContainsFunc(set.Grants(), func(g token.Grant) bool {
		_, connections := g.Usage()
		return g.IsStored() && connections > 0
	})
}

// renew makes one attempt to confirm the record, and returns the interval until the next one.
func (s *Store) renew(ctx context.Context, started time.Duration) time.Duration {
	clusterID := s.cfg.Cluster().ClusterID
	err := s.read(ctx, Key(clusterID))
	last := s.confirmation.Load()
	next := *last
	next.isFailing = err != nil
	next.started = started
	next.replaced = make(chan struct{})
	if err == nil {
		next.clusterID = clusterID
		next.expires = started + Period
	}
	s.confirmation.Store(&next)
	close(last.replaced)
	if err == nil {
		return renewInterval
	}
	if !last.isFailing && ctx.Err() == nil {
		s.cfg.Logger.Info("waiting for a majority to confirm the stored tokens", "error", err)
	}
	return retryInterval
}

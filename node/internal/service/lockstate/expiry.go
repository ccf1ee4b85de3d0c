package lockstate

import "time"

const (
	// expiryDelay is the minimum time for which a lock's key outlives the TTL of its holder, and a free
	// lock's key its token. It is the clock error that mutual exclusion and the order of tokens tolerate.
	expiryDelay = time.Minute
	// driftDivisor gives the part of a long TTL that replaces expiryDelay, because clocks drift apart.
	driftDivisor = 100
)

// KeyTTL returns the TTL of the key after a write by a direct client, or 0 for none. The key expires
// expiryDelay or more after all holders have lost the lock. If keep is true, the write must instead
// preserve the key's expiry time.
func (s *State) KeyTTL() (ttl time.Duration, keep bool) {
	if ttl = s.longestTTL(); ttl > 0 {
		ttl += max(ttl/driftDivisor, expiryDelay)
	}
	return ttl, s.isHeld() && !s.isRenewed
}

// KeyExpiry returns the expiry time of a single-holder lock's key after a write by a node, given the previous
// one. Both are cluster times in Unix milliseconds, or 0 for none. now is the cluster time, which is used only
// if s.IsRenewed. wallOffset is how far the time from which nodes take tokens is ahead of the cluster time.
func (s *State) KeyExpiry(previous, now int64, wallOffset time.Duration) int64 {
	switch {
	case s.isRenewed && s.isHeld():
		ttl, _ := s.KeyTTL()
		return now + ttl.Milliseconds()
	case s.isHeld(), previous == 0: // the key that a direct client has released stays
		return previous
	}
	token := time.UnixMicro(min(s.Token, maxTimestamp))
	return max(previous, token.Add(expiryDelay-wallOffset).UnixMilli())
}

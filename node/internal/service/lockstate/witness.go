package lockstate

import "time"

// RevokedText replaces [Holder.String] for a lock whose key was deleted.
const RevokedText = "blocked for one TTL, because its key was deleted while it had a holder"

// Witness detects that the key of a held lock was deleted. The holders keep working until their next renewal fails,
// so the lock is not free for one more TTL. The zero value has seen nothing.
//
// It does not use tombstones, because those of a delete by prefix look like an expiry.
type Witness struct {
	ttl       time.Duration // the longest TTL in the last state with a holder
	expiry    time.Time     // of the key in that state; zero if there is none or it is unknown
	isMissing bool          // in the last state
	freeAt    time.Time
}

// After returns w after it has seen s.
func (w Witness) After(s *State) Witness {
	now := time.Now()
	switch {
	case s.isHeld():
		w.ttl = s.longestTTL()
		w.expiry = s.Expiry
		if !now.Before(w.expiry) { // the key exists, so the clock of this process is ahead
			w.expiry = time.Time{}
		}
	case w.isMissing && !s.IsMissing: // a free lock was stored, which is how an operator ends the wait
		return Witness{}
	case s.IsMissing && !w.isMissing && (w.expiry.IsZero() || now.Before(w.expiry)):
		w.freeAt = now.Add(max(w.ttl, w.freeAt.Sub(now)))
	}
	w.isMissing = s.IsMissing
	return w
}

// FreeAt returns the time until which the holders of a deleted key may still work, and whether it is in the future.
// Until then the observer must not write the key, not even a hint, which others would take for a free lock.
func (w Witness) FreeAt() (at time.Time, mustWait bool) { return w.freeAt, time.Now().Before(w.freeAt) }

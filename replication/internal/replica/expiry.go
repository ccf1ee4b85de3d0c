package replica

import (
	"math"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/version"
)

// A value with a TTL never expires early, no request that arrives after its expiry time sees it,
// and once a client was told that it is gone, no node returns it again. Clocks differ, so a node
// treats the time around the expiry time specially:
//
//	                     expiry time
//	          │◀── ahead ──▶│◀──── margin ────▶│
//	──────────┼─────────────┼──────────────────┼───────────────────────┼──────────────▶
//	 returned │ returned if │ requests wait    │ a request writes the  │ gone without
//	          │ a majority  │ for the end of   │ tombstone to a        │ a tombstone
//	          │ still has it│ the margin       │ majority, then replies│
//	                        │◀─────────── 2 * ExpiryMargin ───────────▶│
//
// Ahead and margin are how far the members' clocks may be ahead of and behind this node's cluster
// time. They are measured, and are a few milliseconds on a LAN. Without a measurement they are
// ExpiryMargin.
//
// The tombstone of an expired value has the version right after that of the value. It therefore
// replaces the value but no later write, and needs no condition.

const (
	// MaxSkew is how far a node's clock may be from the median of all clocks.
	MaxSkew = 250 * time.Millisecond
	// ExpiryMargin is the largest difference between the clocks of two nodes that are both within
	// MaxSkew of the median. It is the upper limit of the measured margin.
	ExpiryMargin = 2 * MaxSkew
)

// ClusterTime returns the cluster time and whether it is known. With two or more other members, the
// time is unknown after a reboot until this node has compared it with theirs. Otherwise a node with
// a wrong clock could expire values early on all nodes.
func (r *Replica) ClusterTime() (now time.Time, known bool) {
	return r.Time.Now(), len(r.Members.View().Others) < 2 || r.Time.IsAgreed()
}

// SinceExpiry returns the time elapsed since the given expiry time, which is negative if the value
// has not expired. While the cluster time is unknown it returns 0, so that a majority decides.
func (r *Replica) SinceExpiry(ends int64) time.Duration {
	if ends == 0 {
		return math.MinInt64
	}
	now, known := r.ClusterTime()
	if !known {
		return 0
	}
	since := max(now.UnixMilli()-ends, math.MinInt64/int64(time.Millisecond)) // avoids an overflow
	return time.Duration(since) * time.Millisecond
}

// SeemsExpired reports whether a value has expired by this node's cluster time, even if that time
// has not been confirmed by peers.
func (r *Replica) SeemsExpired(ends int64) bool { return r.Time.Now().UnixMilli() >= ends }

// IsExpired reports whether a value with the given expiry time is known to have expired. Watches
// and restores skip such values.
func (r *Replica) IsExpired(ends int64) bool {
	if ends == 0 {
		return false
	}
	now, known := r.ClusterTime()
	return known && now.UnixMilli() >= ends
}

// MayBeExpired reports whether another node may already have expired a value with the given expiry
// time. If so, only a majority can tell whether the value still exists.
func (r *Replica) MayBeExpired(ends int64) bool {
	since := r.SinceExpiry(ends)
	if since >= 0 || since < -ExpiryMargin {
		return since >= 0
	}
	_, ahead := r.Time.uncertainty()
	return since+ahead >= 0
}

// CanExpire reports whether this node may write the tombstone of a value with the given expiry
// time.
func (r *Replica) CanExpire(ends int64) bool {
	since := r.SinceExpiry(ends)
	return since > 0 && since >= r.margin()
}

// ExpiryWait reports whether a value had already expired when a request arrived. If so, wait is the
// time until CanExpire becomes true. Otherwise the request may see the value. isDue is always false
// while the cluster time is unknown.
func (r *Replica) ExpiryWait(ends int64, arrived time.Time) (wait time.Duration, isDue bool) {
	if !r.IsExpired(ends) {
		return 0, false
	}
	age := time.Since(arrived).Truncate(time.Millisecond)
	since := r.SinceExpiry(ends)
	return max(0, r.margin()-since), since >= age
}

// margin returns how long after its expiry time a value has expired by the clocks of all members,
// in whole milliseconds. Nodes of release 1.1.0 rely on ExpiryMargin: they serve a value from their
// own store until its expiry time, without allowing for clocks that are ahead.
func (r *Replica) margin() time.Duration {
	if !r.Members.View().Upgraded {
		return ExpiryMargin
	}
	// Expiry times are rounded down to milliseconds, which costs one more.
	behind, _ := r.Time.uncertainty()
	return min((behind + 2*time.Millisecond - 1).Truncate(time.Millisecond), ExpiryMargin)
}

// TombstoneAfter returns a tombstone that replaces the record of key with version v, but no later
// write. No clock issues its timestamp; see version.Timestamp.Later.
func (r *Replica) TombstoneAfter(key string, v version.Version) kv.Record {
	next := version.Version{Timestamp: v.Timestamp.Next(), Dot: r.NextDot()}
	return kv.Record{Key: key, Version: next, Deleted: true}
}

// IsExpiry reports whether a tombstone with version v comes from TombstoneAfter.
func IsExpiry(v version.Version) bool { return v.Logical%2 == 1 }

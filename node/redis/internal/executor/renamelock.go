package executor

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/replication"
)

const (
	// renameLocksKey holds the locks of all running renames, as a sequence of big-endian renameLock
	// values. With one record, a rename locks both keys atomically and leaves no tombstones behind.
	renameLocksKey = replication.InternalPrefix + "renames"
	// renameLockTTL exceeds the deadline of a rename by the largest difference between two clocks.
	renameLockTTL = replication.RequestTimeout + 500*time.Millisecond
	// maxLockWait leaves a rename enough of its deadline to finish.
	maxLockWait = replication.RequestTimeout / 2
	// maxLockPause limits the pause between two attempts.
	maxLockPause = 20 * time.Millisecond
)

const errRenameLocked = errreply.Busy("TRYAGAIN Another rename of one of the keys is in progress.")

// Updater updates keys regardless of the client's scope and size limit.
type Updater interface {
	Update(ctx context.Context, key string, level replication.Level, change access.Change) (replication.Receipt, error)
}

// renameLock excludes other renames from two keys. No other command observes it.
type renameLock struct {
	Owner   uint64    // a random number
	Expires int64     // cluster time in Unix milliseconds
	Keys    [2]uint64 // hashes, because a collision only makes a rename wait
}

func newRenameLock(source, destination string) renameLock {
	l := renameLock{Owner: rand.Uint64()}
	for i, key := range []string{source, destination} {
		sum := sha256.Sum256([]byte(key))
		l.Keys[i] = binary.BigEndian.Uint64(sum[:])
	}
	return l
}

func (l renameLock) overlaps(other renameLock) bool {
	return slices.Contains(l.Keys[:], other.Keys[0]) || slices.Contains(l.Keys[:], other.Keys[1])
}

// others returns the valid locks in a record, except for l. A lock that expires implausibly late comes
// from a wrong clock, and must not block its keys until then.
func (l renameLock) others(r replication.Record, now time.Time) []renameLock {
	locks := make([]renameLock, len(r.Value)/binary.Size(l))
	_, _ = binary.Decode(r.Value, binary.BigEndian, locks) // cannot fail: the value is long enough
	return slices.DeleteFunc(locks, func(other renameLock) bool {
		left := time.UnixMilli(other.Expires).Sub(now)
		return other.Owner == l.Owner || left < 0 || left > 2*renameLockTTL
	})
}

// setLock acquires or releases the lock of r. It retries while the keys are locked, and after an unknown
// outcome, which contention causes. Both changes are idempotent.
func (r *rename) setLock(ctx context.Context, acquire bool) error {
	change := func(current replication.Record) (replication.Record, bool) {
		now, _ := r.Clock.Now()
		locks := r.lock.others(current, now)
		if acquire {
			if slices.ContainsFunc(locks, r.lock.overlaps) {
				return current, false
			}
			r.lock.Expires = now.Add(renameLockTTL).UnixMilli()
			locks = append(locks, r.lock)
		}
		value, _ := binary.Append(nil, binary.BigEndian, locks) // cannot fail: the fields have fixed sizes
		return replication.Record{Value: value}, true
	}
	started := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, maxLockPause) {
		_, err := r.Internal.Update(ctx, renameLocksKey, replication.LevelQuorum, change)
		missed, _ := errors.AsType[*replication.QuorumError](err)
		if isNoOp(err) {
			err = errRenameLocked
		} else if missed == nil || missed.Written != replication.WrittenUnknown {
			return err
		}
		if time.Since(started) > maxLockWait || sleep.For(ctx, pause/2+rand.N(pause)) != nil {
			return withoutEffect(err)
		}
	}
}

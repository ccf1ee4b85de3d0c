package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/sleep"
)

// The time to live of a lock.
const (
	DefaultLockTTL = 15 * time.Second
	MinLockTTL     = time.Second
	MaxLockTTL     = 24 * time.Hour
)

var (
	// ErrNotFree is returned by [Client.Lock] if another process has the lock, either at once, with
	// [LockConfig].NoWait, or when the context ends.
	ErrNotFree = errors.New("the lock is held by another client")
	// ErrNoLock is returned by [Client.Lock] if the key has a value that is not a lock.
	ErrNoLock = errors.New("the key's value is not a lock")
	// ErrLockLost is returned by [Lock.Unlock] if the lock was lost before.
	ErrLockLost = errors.New("the lock was lost")
)

// LockConfig configures a lock. Its zero value is ready to use.
type LockConfig struct {
	// TTL is how long the lock stays with a process that does not renew it, from MinLockTTL to
	// MaxLockTTL. 0 means DefaultLockTTL. The process renews it three times as often. With less
	// than 5 s, the loss of a node may cost the lock.
	TTL time.Duration
	// Holders is how many processes can have the lock at the same time, up to MaxLockHolders. 0
	// means one. All users of the lock must configure the same number. It can change while the lock
	// is free.
	Holders int
	// Purpose describes what the lock is for.
	Purpose string
	// Waits, if not nil, is called by Lock for each process that it has to wait for. holder says in
	// words which process that is, and since when it has the lock.
	Waits func(holder string)
	// Outage, if not nil, is called by Lock when no server has served its requests for a second,
	// once for each outage. Lock then also waits for the first response of any server. Without
	// Outage it does not, because a wrong address would look like a lock that is not free.
	Outage func(reason error)
	// NoWait makes Lock return ErrNotFree at once if another process has the lock, and any other
	// error after which the lock was certainly not taken. Lock only retries if it may have taken
	// the lock.
	NoWait bool
}

// Lock is a lock that this process has taken. It is safe for concurrent use.
//
// A lock is the value of a key, which is only changed by conditional writes. Each process measures
// time by its own monotonic clock: the holder from before it sends a renewal, the others from when
// they see it. So there is only one holder at a time as long as processes run. A process that was
// paused may notice late that it has lost the lock, and still act on its behalf. Whatever it writes
// to must therefore reject tokens below the highest one seen, see [Lock.Token].
type Lock struct {
	client  *Client
	name    string
	ttl     time.Duration
	self    holder
	holders int   // how many processes can have the lock
	place   int   // the place of this one, from 1 on
	token   int64 // that of the place
	others  renewalTracker

	cancel     context.CancelFunc // ends keepRenewed
	background sync.WaitGroup
	lost       chan struct{}

	unlockSent atomic.Bool // Unlock has sent a write that frees the lock
	isUnlocked atomic.Bool // such a write was done

	mu      sync.Mutex // guards renewed
	renewed time.Time  // when the last write that is known to be done was sent
}

// holder is a process that has a lock or waits for it. Other processes use ID, Renewals and TTL;
// the rest is for people.
type holder struct {
	ID       string    `json:"id"` // random, for one call of Client.Lock
	Host     string    `json:"host"`
	PID      int       `json:"pid"`
	Purpose  string    `json:"purpose,omitempty"`
	Since    time.Time `json:"since"`
	TTL      duration  `json:"ttl"`
	Renewals int       `json:"renewals"`
}

// String describes the holder for LockConfig.Waits.
func (h *holder) String() string {
	purpose := ""
	if h.Purpose != "" {
		purpose = " for " + h.Purpose
	}
	return printable(fmt.Sprintf("held by process %d on %s%s since %s", h.PID, h.Host, purpose, h.Since.Local().Format(time.DateTime)))
}

// startingNow returns h with the present as Since.
func (h holder) startingNow() *holder {
	h.Since = time.Now().Round(time.Millisecond)
	return &h
}

// duration is a time.Duration that is written as text, such as 15s.
type duration time.Duration

// MarshalText implements encoding.TextMarshaler.
func (d duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = duration(parsed)
	return err
}

// Lock waits until the lock is free and takes it. This process has the lock until [Lock.Unlock], or
// until it is lost. name is a key that is used only for this lock.
//
// Lock watches the key as long as ctx allows, also while no server responds. If a holder dies, Lock
// takes over after the TTL of that holder. Several waiting processes get the lock in no particular
// order.
//
// When ctx ends, the error matches that of ctx and also says what prevented the lock: ErrNotFree,
// or an error of Get or PutIf such as ErrQuorum. Other errors are ErrNoLock, errors of Get, PutIf
// and Watch that waiting would not resolve, and ErrUnreachable if no server has ever responded, see
// [LockConfig].Outage.
func (c *Client) Lock(ctx context.Context, name string, cfg LockConfig) (*Lock, error) {
	cfg.TTL = cmp.Or(cfg.TTL, DefaultLockTTL)
	if cfg.TTL < MinLockTTL || cfg.TTL > MaxLockTTL {
		return nil, fmt.Errorf("%w: the lock TTL must be from %v to %v, not %v", ErrBadRequest, MinLockTTL, MaxLockTTL, cfg.TTL)
	}
	holders := max(cfg.Holders, 1)
	if cfg.Holders < 0 || holders > MaxLockHolders {
		return nil, fmt.Errorf("%w: a lock must allow 1 to %d holders, not %d", ErrBadRequest, MaxLockHolders, cfg.Holders)
	}
	host, _ := os.Hostname() // only for people
	l := &Lock{client: c, name: name, ttl: cfg.TTL, lost: make(chan struct{}), holders: holders, others: make(renewalTracker)}
	l.self = holder{ID: rand.Text(), Host: host, PID: os.Getpid(), Purpose: cfg.Purpose, TTL: duration(cfg.TTL)}
	if err := (&lockWaiter{Lock: l, cfg: cfg}).acquireLock(ctx); err != nil {
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	renewing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l.cancel = cancel
	l.background.Go(func() { l.keepRenewed(renewing) })
	return l, nil
}

// Token returns the fencing token. It is higher than the tokens of all earlier holders of this
// place, see [Lock.Place]. It starts at the time in microseconds when the key was first written,
// and increases by one with each holder. So it also rises if the key was deleted meanwhile, unless
// the clock of the process that wrote it again was behind.
func (l *Lock) Token() int64 { return l.token }

// Place returns the number of the place that this process has, from 1 to [LockConfig].Holders. No
// other process has the same place at the same time.
func (l *Lock) Place() int { return l.place }

// Lost returns a channel that is closed when the lock is no longer certain: a quarter of its TTL
// before another process may take it, or when the key was written or deleted by others. Unlock does
// not close it.
func (l *Lock) Lost() <-chan struct{} { return l.lost }

// Until returns when another process may take the lock, unless this one renews it before.
func (l *Lock) Until() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.renewed.Add(l.ttl)
}

// Unlock frees the lock. It retries until another process may take the lock anyway, or until ctx
// ends. The error is [ErrLockLost] if the lock was lost before, that of ctx, or the reason why no
// server has freed the lock. It is then free after its TTL. Further calls after a successful one do
// nothing.
func (l *Lock) Unlock(ctx context.Context) error {
	l.cancel()
	l.background.Wait()
	if l.isUnlocked.Load() {
		return nil
	}
	err := l.updateOwn(ctx, l.Until(), func(s *lockState) { l.unlockSent.Store(true); s.freePlace(l.self.ID) })
	switch {
	case err == nil, errors.Is(err, ErrLockLost) && l.unlockSent.Load(): // or the response was lost
		l.isUnlocked.Store(true)
		return nil
	case !time.Now().Before(l.Until()):
		err = ErrLockLost
	}
	return fmt.Errorf("unlock %s: %w", l.name, err)
}

// keepRenewed renews the lock until ctx ends or the lock is lost.
func (l *Lock) keepRenewed(ctx context.Context) {
	for sleep.For(ctx, time.Until(l.Until().Add(-l.ttl*2/3))) == nil {
		if err := l.updateOwn(ctx, l.Until().Add(-l.ttl/4), func(*lockState) {}); err != nil {
			if ctx.Err() == nil {
				close(l.lost)
			}
			return
		}
	}
}

// updateOwn renews the lock and applies change to its state, and retries until deadline. The error
// is ErrLockLost if this process no longer has the lock.
func (l *Lock) updateOwn(ctx context.Context, deadline time.Time, change func(*lockState)) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for {
		var sent time.Time
		err := l.updateState(ctx, func(s *lockState) error {
			own, _ := s.findPlace(l.self.ID)
			if own == nil {
				return ErrLockLost
			}
			own.Holder.Renewals++
			l.freeExpired(s)
			change(s)
			sent = time.Now()
			return nil
		})
		if err == nil {
			l.mu.Lock()
			l.renewed = sent
			l.mu.Unlock()
			return nil
		}
		if errors.Is(err, ErrLockLost) || errors.Is(err, ErrNoLock) || sleep.For(ctx, lockPause) != nil {
			return err
		}
	}
}

// freeExpired frees the places of other holders that have lost the lock. This is up to the
// remaining holders, because the value does not expire while one of them renews it.
func (l *Lock) freeExpired(s *lockState) {
	l.others.removeGone(s)
	for _, p := range s.allPlaces() {
		if p.Holder == nil || p.Holder.ID == l.self.ID {
			continue
		}
		if expiry, _ := l.others.observeRenewal(*p.Holder); !time.Now().Before(expiry) {
			p.Holder = nil
		}
	}
}

// lockTimeout is how long one update of a lock may take. When a node has failed, the others respond
// within a second. That the server itself has failed is only noticed by waiting.
const lockTimeout = 2500 * time.Millisecond

// lockExpiryDelay is how long at least the value of a lock exists after the TTL of its holder.
// Waiting processes have taken the lock by then. If there are none, the value expires, so that the
// lock is free for processes that come later. Nodes of commit 9b1b01d expire it by their clocks,
// which must be wrong by less than this.
const lockExpiryDelay = time.Minute

// updateState applies change to the state of the lock by a conditional write. It returns the error
// of change. After any other error the new state may have been written.
func (l *Lock) updateState(ctx context.Context, change func(*lockState) error) error {
	ctx, cancel := context.WithTimeout(ctx, min(lockTimeout, max(l.ttl/4, lockTimeout/2)))
	defer cancel()
	_, err := l.client.Update(ctx, l.name, func(old *Value) (Value, error) {
		s := newLockState(l.holders)
		if old != nil {
			var err error
			if s, err = parseLockStateFor(l.holders, old.Data); err != nil {
				return Value{}, err
			}
		}
		if err := change(&s); err != nil {
			return Value{}, err
		}
		return s.encodeValue()
	})
	return err
}

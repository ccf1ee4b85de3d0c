package client

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// MaxLockHolders is the maximum number of processes that can hold a lock concurrently.
const MaxLockHolders = 100

// maxWaiting is the maximum number of waiting processes that a lock's value lists.
const maxWaiting = 20

// lockState is the JSON value of a lock. It is kept while the lock is free, so that tokens keep
// increasing.
//
// A semaphore has Places and no top-level Token. Older clients, which support only a single holder,
// therefore reject it.
type lockState struct {
	lockPlace // the only slot of a single-holder lock
	// Awaited is set if other processes have waited since the lock was last taken.
	Awaited bool        `json:"awaited,omitempty"`
	Places  []lockPlace `json:"places,omitempty"`
	// Waiting lists some of the waiting processes, each of which adds itself. It is cleared
	// whenever a slot is acquired, so that processes that have exited do not stay in it.
	Waiting []holder `json:"waiting,omitempty"`
}

// lockPlace is a slot of a lock, which one process at a time can hold.
type lockPlace struct {
	// Token is the fencing token of the current or most recent holder.
	Token  int64   `json:"token,omitempty"`
	Holder *holder `json:"holder,omitempty"`
}

// newLockState returns a lock that has never had a holder.
func newLockState(holders int) lockState {
	first := lockPlace{Token: time.Now().UnixMicro()}
	if holders == 1 {
		return lockState{lockPlace: first}
	}
	return lockState{Places: slices.Repeat([]lockPlace{first}, holders)}
}

// parseLockState parses the value of a lock. The error is ErrNotLock.
func parseLockState(text []byte) (s lockState, err error) {
	if json.Unmarshal(text, &s) != nil || (s.Token == 0) == (len(s.Places) == 0) {
		return lockState{}, fmt.Errorf("%w; use another name", ErrNotLock)
	}
	return s, nil
}

// parseLockStateFor parses the value of a lock for the given number of holders. If the lock is
// free, its number of places is adjusted. The error is ErrNotLock.
func parseLockStateFor(holders int, text []byte) (lockState, error) {
	s, err := parseLockState(text)
	if err != nil {
		return s, err
	}
	switch places := len(s.allPlaces()); {
	case places == holders && (holders == 1) == (len(s.Places) == 0):
		return s, nil
	case len(s.Places) == 0 || holders == 1 || s.isHeld():
		return lockState{}, fmt.Errorf("%w for %d holders, but a lock for %d; "+
			"all clients must use the same number of holders", ErrNotLock, holders, places)
	}
	token := time.Now().UnixMicro() // raised below if necessary, because tokens must never decrease
	for _, p := range s.Places {
		token = max(token, p.Token)
	}
	return lockState{Places: slices.Repeat([]lockPlace{{Token: token}}, holders)}, nil
}

// allPlaces returns pointers to all slots of s.
func (s *lockState) allPlaces() []*lockPlace {
	if len(s.Places) == 0 {
		return []*lockPlace{&s.lockPlace}
	}
	all := make([]*lockPlace, len(s.Places))
	for i := range s.Places {
		all[i] = &s.Places[i]
	}
	return all
}

// findPlace returns the slot of the holder id and its number, starting at 1. It returns nil if that
// holder has no slot.
func (s *lockState) findPlace(id string) (*lockPlace, int) {
	for i, p := range s.allPlaces() {
		if p.Holder != nil && p.Holder.ID == id {
			return p, i + 1
		}
	}
	return nil, 0
}

func (s *lockState) isHeld() bool {
	return slices.ContainsFunc(s.allPlaces(), func(p *lockPlace) bool { return p.Holder != nil })
}

// freePlace frees the slot of the holder id, if it has one.
func (s *lockState) freePlace(id string) {
	if p, _ := s.findPlace(id); p != nil {
		p.Holder = nil
	}
}

// encodeValue returns the value to store. It expires lockExpiryDelay or more after all holders have
// lost the lock.
func (s *lockState) encodeValue() (Value, error) {
	text, err := json.Marshal(s)
	v := Value{Data: append(text, '\n'), ContentType: "application/json"}
	for _, p := range s.allPlaces() {
		if p.Holder != nil {
			ttl := time.Duration(p.Holder.TTL)
			v.TTL = max(v.TTL, ttl+max(ttl, lockExpiryDelay))
		}
	}
	return v, err
}

// renewalTracker records the last renewal of each holder, by ID. A holder has lost the lock once
// this process has observed no renewal for the holder's TTL.
type renewalTracker map[string]renewal

type renewal struct {
	count int
	seen  time.Time // when this process first saw it
}

// removeGone removes the holders that no longer have a slot in s.
func (t renewalTracker) removeGone(s *lockState) {
	maps.DeleteFunc(t, func(id string, _ renewal) bool {
		p, _ := s.findPlace(id)
		return p == nil
	})
}

// observeRenewal returns when h loses the lock unless it renews, and whether h is new to the
// tracker.
func (t renewalTracker) observeRenewal(h holder) (expiry time.Time, isNew bool) {
	last, found := t[h.ID]
	if !found || last.count != h.Renewals {
		last = renewal{h.Renewals, time.Now()}
		t[h.ID] = last
	}
	return last.seen.Add(time.Duration(h.TTL)), !found
}

package lockstate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrNotLock means that a value is not a lock, or not one for the requested number of holders.
var ErrNotLock = errors.New("the key's value is not a lock")

// ContentType is the content type of a lock's value.
const ContentType = "application/json"

// minTimestamp and maxTimestamp are the tokens of the years 2001 and 2286.
const minTimestamp, maxTimestamp = 1e15, 1e16

// State is the JSON value of a lock. Parse rejects unknown fields, so adding one is a format change.
//
// A semaphore has Places and no top-level Token.
type State struct {
	Place // the only slot of a single-holder lock
	// Awaited is set if a direct client may be waiting, or should defer to other waiters.
	Awaited bool    `json:"awaited,omitempty"`
	Places  []Place `json:"places,omitempty"`
	// Waiting lists some of the waiters. Those of a semaphore add themselves. A single-holder lock
	// lists the first waiter of each node, under the node's ID. A direct client clears the list when
	// it acquires a slot, so that processes that have exited do not stay in it.
	Waiting []Holder `json:"waiting,omitempty"`

	// TokenTime is the time from which Grant takes a token. Zero means the clock of this process.
	TokenTime time.Time `json:"-"`
	// IsMissing is set if the key does not exist. Expiry is its expiry time on the clock of this process, or zero.
	IsMissing bool      `json:"-"`
	Expiry    time.Time `json:"-"`
	// isRenewed is set by Grant and Renew. No other change may extend the life of a dead holder's key.
	isRenewed bool
}

// Place is a slot of a lock, which one process at a time can hold.
type Place struct {
	// Token is the fencing token of the current or most recent holder.
	Token  int64   `json:"token,omitempty"`
	Holder *Holder `json:"holder,omitempty"`
}

// New returns a lock that has never had a holder.
func New(holders int) State {
	first := Place{Token: time.Now().UnixMicro()}
	if holders == 1 {
		return State{Place: first}
	}
	return State{Places: slices.Repeat([]Place{first}, holders)}
}

// Missing returns the state of a lock whose key does not exist.
func Missing(holders int) State {
	s := New(holders)
	s.IsMissing = true
	return s
}

// Parse parses the value of a lock. It returns ErrNotLock for other data, which a write would destroy.
func Parse(text []byte) (s State, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if decoder.Decode(&s) != nil || len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0 || !s.isLock(text) {
		return State{}, fmt.Errorf("%w; use another name", ErrNotLock)
	}
	return s, nil
}

// isLock reports whether s, which was decoded from text, has the form that all releases write.
func (s *State) isLock(text []byte) bool {
	for _, p := range s.AllPlaces() {
		if p.Token <= 0 || p.Holder != nil && (p.Holder.ID == "" || p.Holder.TTL <= 0) {
			return false
		}
	}
	if len(s.Places) > 0 {
		return s.Place == Place{}
	}
	if s.Holder != nil || s.Awaited || len(s.Waiting) > 0 || s.hasTimestamp() {
		return true
	}
	// A value such as {"token":482913} is a lock only if it was written with a clock that was never set.
	return s.encodesTo(text)
}

func (p *Place) hasTimestamp() bool { return p.Token >= minTimestamp && p.Token < maxTimestamp }

func (s *State) encodesTo(text []byte) bool {
	encoded, _ := s.Encode() // after an error it differs from text
	return bytes.Equal(encoded, text)
}

// IsEncoded reports whether text is exactly the output of Encode for a lock that has a holder or a token from a
// set clock. It is stricter than Parse, because its callers examine keys that nobody has named as a lock.
func IsEncoded(text []byte) bool {
	hasStart := func(start string) bool { return bytes.HasPrefix(text, []byte(start)) }
	if !slices.ContainsFunc([]string{`{"token":`, `{"awaited":`, `{"places":`}, hasStart) {
		return false
	}
	s, err := Parse(text)
	return err == nil && (s.isHeld() || s.AllPlaces()[0].hasTimestamp()) && s.encodesTo(text)
}

// ParseFor parses the value of a lock for the given number of holders. If the lock is
// free, its number of places is adjusted. The error is ErrNotLock.
func ParseFor(holders int, text []byte) (State, error) {
	s, err := Parse(text)
	if err != nil {
		return s, err
	}
	switch places := len(s.AllPlaces()); {
	case places == holders && (holders == 1) == (len(s.Places) == 0):
		return s, nil
	case len(s.Places) == 0 || holders == 1 || s.isHeld():
		return State{}, fmt.Errorf("%w for %d holders, but a lock for %d; "+
			"all clients must use the same number of holders", ErrNotLock, holders, places)
	}
	token := time.Now().UnixMicro() // raised below if necessary, because tokens must never decrease
	for _, p := range s.Places {
		token = max(token, p.Token)
	}
	return State{Places: slices.Repeat([]Place{{Token: token}}, holders)}, nil
}

// AllPlaces returns pointers to all slots of s.
func (s *State) AllPlaces() []*Place {
	if len(s.Places) == 0 {
		return []*Place{&s.Place}
	}
	all := make([]*Place, len(s.Places))
	for i := range s.Places {
		all[i] = &s.Places[i]
	}
	return all
}

// FindPlace returns the slot of the holder id and its number, starting at 1. It returns nil if that
// holder has no slot.
func (s *State) FindPlace(id string) (*Place, int) {
	for i, p := range s.AllPlaces() {
		if p.Holder != nil && p.Holder.ID == id {
			return p, i + 1
		}
	}
	return nil, 0
}

func (s *State) isHeld() bool {
	return slices.ContainsFunc(s.AllPlaces(), func(p *Place) bool { return p.Holder != nil })
}

// longestTTL returns 0 if s has no holder.
func (s *State) longestTTL() (ttl time.Duration) {
	for _, p := range s.AllPlaces() {
		if p.Holder != nil {
			ttl = max(ttl, time.Duration(p.Holder.TTL))
		}
	}
	return ttl
}

// FreePlace frees the slot of the holder id, if it has one.
func (s *State) FreePlace(id string) {
	if p, _ := s.FindPlace(id); p != nil {
		p.Holder = nil
	}
}

// Encode returns the value to store.
func (s *State) Encode() ([]byte, error) {
	text, err := json.Marshal(s)
	return append(text, '\n'), err
}

// IsRenewed reports whether Grant or Renew has restarted a TTL since s was parsed.
func (s *State) IsRenewed() bool { return s.isRenewed }

// Grant assigns the slot p of s to h, with a new fencing token.
func (s *State) Grant(p *Place, h Holder) {
	// The stored token may be outdated if the key was restored from a backup.
	p.Token = max(p.Token+1, cmp.Or(s.TokenTime, time.Now()).UnixMicro())
	p.Holder = h.StartingNow()
	s.isRenewed = true
}

// Renew restarts the TTL of the holder id, and reports whether it has a slot.
func (s *State) Renew(id string) bool {
	p, _ := s.FindPlace(id)
	if p != nil {
		p.Holder.Renewals++
		s.isRenewed = true
	}
	return p != nil
}

package lockstate

import (
	"fmt"
	"maps"
	"time"
)

// Holder is a process that holds a lock or waits for it. The algorithm uses ID, Renewals and TTL.
// The other fields are informational.
type Holder struct {
	ID       string    `json:"id"` // random, for one acquisition
	Host     string    `json:"host"`
	PID      int       `json:"pid"`
	Purpose  string    `json:"purpose,omitempty"`
	Since    time.Time `json:"since"`
	TTL      Duration  `json:"ttl"`
	Renewals int       `json:"renewals"`
}

// String describes the holder without its ID. The result may contain control characters.
func (h *Holder) String() string {
	who := h.Host
	if h.PID != 0 {
		who = fmt.Sprintf("process %d on %s", h.PID, h.Host)
	}
	if h.Purpose != "" {
		who += " for " + h.Purpose
	}
	return fmt.Sprintf("held by %s since %s", who, h.Since.Local().Format(time.DateTime))
}

// StartingNow returns a copy of h with Since set to the current time.
func (h Holder) StartingNow() *Holder {
	h.Since = time.Now().Round(time.Millisecond)
	return &h
}

// Duration is a time.Duration that is written as text, such as 15s.
type Duration time.Duration

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = Duration(parsed)
	return err
}

// Tracker records the last renewal of each holder, by ID. A holder has lost the lock once
// this process has observed no renewal for the holder's TTL.
type Tracker map[string]renewal

type renewal struct {
	count int
	seen  time.Time // when this process first saw it
}

// RemoveGone removes the holders that no longer have a slot in s.
func (t Tracker) RemoveGone(s *State) {
	maps.DeleteFunc(t, func(id string, _ renewal) bool {
		p, _ := s.FindPlace(id)
		return p == nil
	})
}

// ObserveRenewal returns when h loses the lock unless it renews, and whether h is new to the
// tracker.
func (t Tracker) ObserveRenewal(h Holder) (expiry time.Time, isNew bool) {
	last, found := t[h.ID]
	if !found || last.count != h.Renewals {
		last = renewal{h.Renewals, time.Now()}
		t[h.ID] = last
	}
	return last.seen.Add(time.Duration(h.TTL)), !found
}

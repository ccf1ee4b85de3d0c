package head

import "slices"

// Ownership is the part of a head that controls forwarding. It is zero unless the database was recently busy.
type Ownership struct {
	// ID is random. As long as it stays the same, Marks has the last batch of each process that has written (A10).
	ID uint64 `json:"id"`
	// Term is the random id of the appointment of the node Owner, or 0 if it has ended.
	Term  uint64 `json:"term,omitempty"`
	Owner string `json:"owner,omitempty"`
	// Stamp is that of the last head with an appointment, a batch or the owner's own clients.
	Stamp int64 `json:"stamp"`
	// Marks is shared between heads, so it is copied before each change.
	Marks []Mark `json:"marks,omitempty"`
}

// Mark shows that a batch has taken effect.
type Mark struct {
	Origin uint64 `json:"origin"`
	Serial uint64 `json:"serial"`
	Stamp  int64  `json:"stamp"`
	// Results has the encoded outcomes of the batch, or is empty after resultTime.
	Results []byte `json:"results,omitempty"`
}

// MarkOf returns the mark of a process, or the zero mark.
func (o *Ownership) MarkOf(origin uint64) Mark {
	if i := slices.IndexFunc(o.Marks, func(m Mark) bool { return m.Origin == origin }); i >= 0 {
		return o.Marks[i]
	}
	return Mark{}
}

// SetMark replaces the mark of the process that m names.
func (o *Ownership) SetMark(m Mark) {
	others := slices.DeleteFunc(slices.Clone(o.Marks), func(old Mark) bool { return old.Origin == m.Origin })
	o.Marks = append(others, m)
}

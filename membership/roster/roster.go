package roster

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Roster is the set of nodes that should exist. The zero Roster belongs to no cluster. A Roster is
// immutable: its slices are shared and must not be modified.
type Roster struct {
	// Cluster is the random id that was generated at bootstrap, 32 hexadecimal digits.
	Cluster string `json:"cluster"`
	// Added and Removed are node ids in ascending order. Both sets only grow.
	Added   []string `json:"added"`
	Removed []string `json:"removed,omitempty"`
}

// Change is one step from a roster to the next. Add and Remove are node ids, and either may be "".
// Setting both replaces a member. Remove may name a node that was never added, which leaves N
// unchanged and bars that node permanently.
type Change struct {
	Add    string `json:"add,omitempty"`
	Remove string `json:"remove,omitempty"`
}

// ErrBadChange is returned by With for an impossible change: adding a node that is a member or was
// removed, removing a node for the second time, removing the last member, or no change at all.
var ErrBadChange = errors.New("invalid roster change")

// New returns the roster of a new cluster, with a random id and one member.
func New(member string) Roster {
	id := make([]byte, 16)
	rand.Read(id) // never returns an error
	return Roster{Cluster: hex.EncodeToString(id), Added: []string{member}}
}

// IsZero reports whether r belongs to no cluster.
func (r Roster) IsZero() bool { return r.Cluster == "" }

// Members returns the ids that were added and not removed, in ascending order.
func (r Roster) Members() []string {
	return slices.DeleteFunc(append([]string{}, r.Added...), r.HasRemoved)
}

// Has reports whether id is a member.
func (r Roster) Has(id string) bool { return contains(r.Added, id) && !contains(r.Removed, id) }

// HasRemoved reports whether id was removed. Removal is permanent.
func (r Roster) HasRemoved(id string) bool { return contains(r.Removed, id) }

// unmentioned returns the ids that r has neither added nor removed.
func (r Roster) unmentioned(ids []string) []string {
	var strangers []string
	for _, id := range ids {
		if !contains(r.Added, id) && !contains(r.Removed, id) {
			strangers = append(strangers, id)
		}
	}
	return strangers
}

// Contains reports whether r belongs to the same cluster as s, and includes all its additions and
// removals.
func (r Roster) Contains(s Roster) bool {
	return r.Cluster == s.Cluster && containsAll(r.Added, s.Added) && containsAll(r.Removed, s.Removed)
}

// Equal reports whether r and s are equal.
func (r Roster) Equal(s Roster) bool {
	return r.Cluster == s.Cluster && slices.Equal(r.Added, s.Added) && slices.Equal(r.Removed, s.Removed)
}

// Hash returns a fingerprint of r, as 16 hexadecimal digits.
func (r Roster) Hash() string {
	h := sha256.New()
	fmt.Fprint(h, r.Cluster, len(r.Added), r.Added, r.Removed)
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// With returns the roster after change c.
func (r Roster) With(c Change) (Roster, error) {
	switch {
	case c == Change{}:
		return Roster{}, fmt.Errorf("%w: nothing to change", ErrBadChange)
	case r.IsZero():
		return Roster{}, fmt.Errorf("%w: it belongs to no cluster", ErrBadChange)
	case c.Add != "" && !isID(c.Add):
		return Roster{}, fmt.Errorf("%w: %.40q is not a node id", ErrBadChange, c.Add)
	case c.Add != "" && (contains(r.Added, c.Add) || contains(r.Removed, c.Add)):
		return Roster{}, fmt.Errorf("%w: %s was already added", ErrBadChange, c.Add)
	case c.Remove != "" && (!isID(c.Remove) || c.Remove == c.Add || r.HasRemoved(c.Remove)):
		return Roster{}, fmt.Errorf("%w: %.40q is not a node id, or was already removed", ErrBadChange, c.Remove)
	}
	step := Roster{Cluster: r.Cluster}
	if c.Add != "" {
		step.Added = []string{c.Add}
	}
	if c.Remove != "" {
		step.Removed = []string{c.Remove}
	}
	next := r.union(step)
	if len(next.Members()) == 0 {
		return Roster{}, fmt.Errorf("%w: no member would remain", ErrBadChange)
	}
	return next, nil
}

// checkStep returns an error unless next is the result of exactly one valid change to r.
func (r Roster) checkStep(next Roster) error {
	var c Change
	for _, id := range next.Added {
		if !contains(r.Added, id) {
			c.Add = id
		}
	}
	for _, id := range next.Removed {
		if !contains(r.Removed, id) {
			c.Remove = id
		}
	}
	step, err := r.With(c)
	if err == nil && !step.Equal(next) {
		err = fmt.Errorf("%w: more than one step", ErrBadChange)
	}
	return err
}

func (r Roster) union(s Roster) Roster {
	return Roster{Cluster: r.Cluster, Added: merge(r.Added, s.Added), Removed: merge(r.Removed, s.Removed)}
}

func (r Roster) validate() error {
	if !isID(r.Cluster) {
		return fmt.Errorf("cluster id %.40q is not 32 hexadecimal digits", r.Cluster)
	}
	return errors.Join(validateIDs(r.Added), validateIDs(r.Removed))
}

func validateIDs(ids []string) error {
	for i, id := range ids {
		if !isID(id) || i > 0 && id <= ids[i-1] {
			return fmt.Errorf("node id %.40q is malformed or out of order", id)
		}
	}
	return nil
}

func isID(s string) bool { return len(s) == 32 && strings.Trim(s, "0123456789abcdef") == "" }

func contains(ids []string, id string) bool {
	_, found := slices.BinarySearch(ids, id)
	return found
}

// containsAll reports whether some is a subset of ids. Both must be in ascending order.
func containsAll(ids, some []string) bool {
	if len(some) > len(ids) {
		return false
	}
	for _, id := range some {
		for len(ids) > 0 && ids[0] < id {
			ids = ids[1:]
		}
		if len(ids) == 0 || ids[0] != id {
			return false
		}
	}
	return true
}

// merge returns the sorted union of a and b. Only a must be sorted. The result is a itself if b
// adds nothing.
func merge(a, b []string) []string {
	if !slices.ContainsFunc(b, func(id string) bool { return !contains(a, id) }) {
		return a
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

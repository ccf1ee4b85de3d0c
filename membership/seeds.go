package membership

import (
	"slices"

	"github.com/protocol7/snakes/membership/internal/formation"
)

// addUnjoined records the latest failure of a seed that is a snakes node, unless this node has a
// cluster.
func (m *Membership) addUnjoined(failure formation.Failure) {
	if !m.ledger.Roster().IsZero() {
		return
	}
	isSame := func(f formation.Failure) bool { return f.Address == failure.Address }
	m.update(func() { m.unjoined = append(slices.DeleteFunc(slices.Clone(m.unjoined), isSame), failure) })
}

// clearSeeds forgets the failures that a round of dialing has cleared; see formation.Failures.Remaining.
func (m *Membership) clearSeeds(now formation.Failures, addresses []string) {
	m.mu.Lock()
	before := m.unjoined
	m.mu.Unlock()
	if remaining := before.Remaining(now, addresses); len(remaining) < len(before) {
		m.update(func() { m.unjoined = remaining })
	}
}

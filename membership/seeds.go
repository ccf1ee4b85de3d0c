package membership

import (
	"context"
	"maps"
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

// skipSilentSeeds records the seeds that have not responded, if this node is among the founders of
// the cluster that it enters. Otherwise it clears the record.
func (m *Membership) skipSilentSeeds(isFounder bool) error {
	var silent formation.Failures
	if isFounder {
		silent = m.facts(m.ledger.Roster()).SilentSeeds(m.cfg.Seeds)
	}
	return m.skipped.change(func(formation.Failures) formation.Failures { return silent })
}

// clearSkipped is clearSeeds for the skipped seeds. A seed that only gossips has not joined yet.
func (m *Membership) clearSkipped(ctx context.Context, now formation.Failures, listed map[string]string) {
	if len(*m.skipped.seeds.Load()) == 0 {
		return
	}
	now = slices.Clone(now)
	for _, member := range m.Snapshot().Members {
		if member.Enrolled {
			continue
		}
		for _, a := range resolveOrNone(ctx, member.Address) {
			now = append(now, formation.Failure{Address: a.String(), Seed: listed[a.String()]})
		}
	}
	err := m.skipped.change(func(seeds formation.Failures) formation.Failures {
		return seeds.Remaining(now, slices.Collect(maps.Keys(listed)))
	})
	if err != nil {
		m.logger.Debug("cannot record that a seed has joined", "error", err) // the next round retries
	}
	m.update(func() {})
}

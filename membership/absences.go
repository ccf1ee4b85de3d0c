package membership

import (
	"encoding/json"
	"maps"
	"time"
)

// absencesState is the name under which Storage keeps absences.
const absencesState = "missed"

// absences tracks the downtime of learners that are gone and of members that are down. It
// accumulates only while this node is running, and is saved across restarts. It does not use the
// wall clock, because a clock correction or a suspended machine would then remove a node that is
// about to return. Membership.mu guards the fields.
type absences struct {
	times   map[string]time.Duration
	updated time.Time // when times was last updated
	saved   map[string]time.Duration
}

// loadAbsences loads the saved absences. If that fails, counting restarts at zero, which only
// delays removals.
func (m *Membership) loadAbsences() {
	m.absences.times = make(map[string]time.Duration)
	b, err := m.cfg.Storage.LoadState(absencesState)
	if err == nil {
		err = json.Unmarshal(b, &m.absences.times)
	}
	if err != nil {
		m.logger.Debug("cannot load node downtimes", "error", err)
		m.absences.times = make(map[string]time.Duration)
	}
	m.absences.saved = maps.Clone(m.absences.times)
}

// trackAbsentNodes adds the time since its last call to the downtime of each node that is gone, and
// occasionally saves the result. A downtime grows only while there is a majority.
// Otherwise, after a power cut, the nodes that start last would be removed as soon as enough
// others were up.
func (m *Membership) trackAbsentNodes() {
	if self, _ := m.Snapshot().Member(m.cfg.ID); self.Replica {
		return // it never removes a node, and nobody requests its downtimes
	}
	counts := make(map[string]bool) // for each absent node, whether its downtime grows
	majority := m.checkCanChange() == nil
	for _, member := range m.Snapshot().Members {
		switch {
		case m.isUnusableReplica(member):
			counts[member.ID] = majority
		case !member.Enrolled || !m.isGone(member.ID):
		case !member.Counted:
			counts[member.ID] = majority
		case m.cfg.ClusterSize > 0:
			counts[member.ID] = majority && member.State != Suspect
		case m.cfg.ForgetAfter > 0 && member.State != Stopped:
			counts[member.ID] = majority && member.State == Failed
		}
	}
	save := m.addAbsence(counts, time.Now())
	if save == nil {
		return
	}
	b, err := json.Marshal(save)
	if err == nil {
		err = m.cfg.Storage.SaveState(absencesState, b)
	}
	if err != nil {
		m.logger.Debug("cannot save node downtimes", "error", err)
	}
}

// addAbsence updates the absences at the time now. counts holds the absent nodes, and for each
// whether the time since the last call is added. The result is the state to save. It is nil if the
// same nodes are absent, and no downtime has grown by 1/24 of the removal timeout since the last
// save.
func (m *Membership) addAbsence(counts map[string]bool, now time.Time) (save map[string]time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	since := time.Duration(0)
	if !m.absences.updated.IsZero() {
		since = now.Sub(m.absences.updated)
	}
	m.absences.updated = now
	maps.DeleteFunc(m.absences.times, func(id string, _ time.Duration) bool {
		_, absent := counts[id]
		return !absent
	})
	for id, count := range counts {
		if count {
			m.absences.times[id] += since
		}
	}
	removal := m.cfg.LearnerTime
	if m.cfg.ForgetAfter > 0 {
		removal = min(removal, m.cfg.ForgetAfter)
	}
	same := maps.EqualFunc(m.absences.times, m.absences.saved, func(now, before time.Duration) bool {
		return now-before < removal/24
	})
	if same {
		return nil
	}
	m.absences.saved = maps.Clone(m.absences.times)
	return m.absences.saved
}

// absentFor returns the downtime of node id that this node has observed.
func (m *Membership) absentFor(id string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.absences.times[id]
}

// resetAbsence restarts the downtime of node id at zero.
func (m *Membership) resetAbsence(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.absences.times, id)
}

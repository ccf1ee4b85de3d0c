package membership

import (
	"encoding/json"
	"maps"
	"time"
)

// absencesState is the name under which Storage keeps absences.
const absencesState = "missed"

// absences has, for each learner that is gone and each member that is down, for how long this node
// has missed it. Only time in which this node has run counts, over all its processes. The wall
// clock does not: if it is corrected, or the machine has slept, a node that is about to return
// would be forgotten. The fields are guarded by Membership.mu.
type absences struct {
	times   map[string]time.Duration
	updated time.Time // when times was last updated
	saved   map[string]time.Duration
}

// loadAbsences reads the saved absences. Without them, counting starts again, and nodes are kept
// for longer.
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

// trackAbsentNodes adds the time since its last call to the absence of each node that is gone, and
// saves the absences now and then. For members, time counts only while there is a majority:
// otherwise, after a power cut, the members that start last would be forgotten as soon as there are
// enough others to do so.
func (m *Membership) trackAbsentNodes() {
	counts := make(map[string]bool) // for each absent node, whether its time counts now
	majority := m.checkCanChange() == nil
	for _, member := range m.Snapshot().Members {
		switch {
		case !member.Enrolled || !m.isGone(member.ID):
		case !member.Counted:
			counts[member.ID] = true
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

// addAbsence updates the absences at the time now. counts has the absent nodes, and for each
// whether the time since the last call counts. The result is what must be saved, or nil while the
// changes are small: below a 24th of the time after which a node is removed.
func (m *Membership) addAbsence(counts map[string]bool, now time.Time) (save map[string]time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	since := time.Duration(0)
	if !m.absences.updated.IsZero() {
		since = now.Sub(m.absences.updated)
	}
	m.absences.updated = now
	maps.DeleteFunc(m.absences.times, func(id string, _ time.Duration) bool { _, absent := counts[id]; return !absent })
	for id, count := range counts {
		if count {
			m.absences.times[id] += since
		}
	}
	removal := m.cfg.LearnerTime
	if m.cfg.ForgetAfter > 0 {
		removal = min(removal, m.cfg.ForgetAfter)
	}
	same := maps.EqualFunc(m.absences.times, m.absences.saved, func(now, before time.Duration) bool { return now-before < removal/24 })
	if same {
		return nil
	}
	m.absences.saved = maps.Clone(m.absences.times)
	return m.absences.saved
}

// absentFor returns for how long this node has missed another one.
func (m *Membership) absentFor(id string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.absences.times[id]
}

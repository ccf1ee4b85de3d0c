package membership

import (
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// absencesState is the name under which Storage keeps absences.
const absencesState = "missed"

// absences tracks the downtime of learners that are gone and of members that are down. It
// accumulates only while this node is running, and is saved across restarts. It does not use the
// wall clock, because a clock correction or a suspended machine would then remove a node that is
// about to return.
type absences struct {
	mu      sync.Mutex // guards the fields below
	times   map[string]time.Duration
	updated time.Time // when times was last updated
	saved   map[string]time.Duration
}

// loadAbsences loads the saved absences. If that fails, counting restarts at zero, which only
// delays removals.
func (k *rosterKeeper) loadAbsences() {
	k.absences.times = make(map[string]time.Duration)
	b, err := k.cfg.Storage.LoadState(absencesState)
	if err == nil {
		err = json.Unmarshal(b, &k.absences.times)
	}
	if err != nil {
		k.logger.Debug("cannot load node downtimes", "error", err)
		k.absences.times = make(map[string]time.Duration)
	}
	k.absences.saved = maps.Clone(k.absences.times)
}

// trackAbsentNodes adds the time since its last call to the downtime of each node that is gone, and
// occasionally saves the result. A downtime grows only while there is a majority.
// Otherwise, after a power cut, the nodes that start last would be removed as soon as enough
// others were up.
func (k *rosterKeeper) trackAbsentNodes() {
	if self, _ := k.view.Snapshot().Member(k.cfg.ID); self.Replica {
		return // it never removes a node, and nobody requests its downtimes
	}
	counts := make(map[string]bool) // for each absent node, whether its downtime grows
	majority := k.proposer.checkCanChange() == nil
	for _, member := range k.view.Snapshot().Members {
		switch {
		case k.isUnusableReplica(member):
			counts[member.ID] = majority
		case !member.Enrolled || !k.view.isGone(member.ID):
		case !member.Counted:
			counts[member.ID] = majority
		case k.cfg.ClusterSize > 0:
			counts[member.ID] = majority && member.State != Suspect
		case k.cfg.ForgetAfter > 0 && member.State != Stopped:
			counts[member.ID] = majority && member.State == Failed
		}
	}
	save := k.addAbsence(counts, time.Now())
	if save == nil {
		return
	}
	b, err := json.Marshal(save)
	if err == nil {
		err = k.cfg.Storage.SaveState(absencesState, b)
	}
	if err != nil {
		k.logger.Debug("cannot save node downtimes", "error", err)
	}
}

// addAbsence updates the absences at the time now. counts holds the absent nodes, and for each
// whether the time since the last call is added. The result is the state to save. It is nil if the
// same nodes are absent, and no downtime has grown by 1/24 of the removal timeout since the last
// save.
func (k *rosterKeeper) addAbsence(counts map[string]bool, now time.Time) (save map[string]time.Duration) {
	k.absences.mu.Lock()
	defer k.absences.mu.Unlock()
	since := time.Duration(0)
	if !k.absences.updated.IsZero() {
		since = now.Sub(k.absences.updated)
	}
	k.absences.updated = now
	for vacancy := range counts { // a vacancy inherits the downtime of its member
		if !roster.IsVacancy(vacancy) {
			continue
		}
		for id, absence := range k.absences.times {
			if _, absent := counts[id]; !absent && roster.IsVacancyOf(vacancy, id) {
				k.absences.times[vacancy] = absence
			}
		}
	}
	maps.DeleteFunc(k.absences.times, func(id string, _ time.Duration) bool {
		_, absent := counts[id]
		return !absent
	})
	for id, count := range counts {
		if count {
			k.absences.times[id] += since
		}
	}
	removal := k.cfg.LearnerTime
	if k.cfg.ForgetAfter > 0 {
		removal = min(removal, k.cfg.ForgetAfter)
	}
	same := maps.EqualFunc(k.absences.times, k.absences.saved, func(now, before time.Duration) bool {
		return now-before < removal/24
	})
	if same {
		return nil
	}
	k.absences.saved = maps.Clone(k.absences.times)
	return k.absences.saved
}

// absentFor returns the downtime of node id that this node has observed.
func (k *rosterKeeper) absentFor(id string) time.Duration {
	k.absences.mu.Lock()
	defer k.absences.mu.Unlock()
	return k.absences.times[id]
}

// resetAbsence restarts the downtime of node id at zero.
func (k *rosterKeeper) resetAbsence(id string) {
	k.absences.mu.Lock()
	defer k.absences.mu.Unlock()
	delete(k.absences.times, id)
}

package membership

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership/internal/formation"
	"github.com/protocol7/snakes/membership/roster"
)

// SetSettings replaces Config.Settings. A member sends a change to the live nodes, and waits up to half a second for
// them. The other nodes receive it with a later message.
func (m *Membership) SetSettings(settings string) {
	if *m.messenger.settings.Swap(&settings) == settings {
		return
	}
	m.refresh()
	if m.ledger.Roster().Has(m.cfg.ID) {
		m.sendOwnInfo(context.Background())
	}
}

// recordSettings stores the settings that node id has sent, if any.
func (m *Membership) recordSettings(id, settings string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[id]; p != nil && settings != "" && p.settings != settings {
		p.settings = settings
		m.stale.Store(true)
	}
}

// silenceIntervals is the number of probe intervals for which the join check awaits a member that does not
// gossip. A new node cannot tell a paused or restarting member from a dead one any sooner.
const silenceIntervals = 30

// JoinSurvey is what a new node has learned from the members, for Config.CheckJoin.
type JoinSurvey struct {
	// Settings has the Config.Settings of the members that have responded.
	Settings []string
	// IsConclusive is set if those members are a majority of a cluster that has formed.
	IsConclusive bool
	// Awaited has the sorted names of the members that may still respond. It is empty if the survey would not be
	// conclusive even with their responses.
	Awaited []string
}

// checkSettings applies Config.CheckJoin to the cluster that the member host has described in a.
func (j *joiner) checkSettings(ctx context.Context, host string, a response) error {
	r := a.Update.Knowledge.Roster
	if j.cfg.CheckJoin == nil || j.wasIn(r.Cluster) {
		return nil
	}
	j.hostSettings[host] = a.Settings
	var mu sync.Mutex // guards j.hostSettings, j.silentSince and survey
	var survey JoinSurvey
	forAll(r.Members(), func(id string) {
		var reply response
		i, err := decodeInfo(a.Update.Infos[id], j.cfg.Now())
		if err == nil && id != host && !i.Stopped && !roster.IsVacancy(id) {
			reply, _ = j.messenger.call(ctx, id, i.Address, message{Update: &rosterUpdate{}}) // empty after an error
		}
		mu.Lock()
		defer mu.Unlock()
		if reply.Update != nil {
			j.hostSettings[id] = reply.Settings
		}
		if last, known := j.hostSettings[id]; known {
			survey.Settings = append(survey.Settings, last)
		} else if !roster.IsVacancy(id) && j.mayStillRespond(id) {
			survey.Awaited = append(survey.Awaited, cmp.Or(i.Name, id))
		}
	})
	isEnough := func(responses int) bool { return a.Founders == nil && responses > len(r.Members())/2 }
	survey.IsConclusive = isEnough(len(survey.Settings))
	if !isEnough(len(survey.Settings) + len(survey.Awaited)) {
		survey.Awaited = nil
	}
	slices.Sort(survey.Awaited)
	return j.cfg.CheckJoin(survey)
}

// mayStillRespond reports whether the join check should await a member that has not responded.
func (j *joiner) mayStillRespond(id string) bool {
	if j.silentSince[id].IsZero() {
		j.silentSince[id] = time.Now()
	}
	p, _ := j.view.peerOf(id)
	return !p.isGone() || time.Since(j.silentSince[id]) < silenceIntervals*j.cfg.ProbeInterval
}

// setExclusion sets Snapshot.Exclusion.
func (m *Membership) setExclusion(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.exclusion = err
	m.stale.Store(true) // update would start the next attempt immediately
}

// passesJoinCheck applies Config.CheckMerge and Config.CheckJoin. a is the response of host.
func (j *joiner) passesJoinCheck(ctx context.Context, host formation.Peer, a response) bool {
	var err error
	if j.cfg.CheckMerge != nil && j.isOnlyMember() && j.cfg.Writes() > 0 {
		limited, cancel := context.WithTimeout(ctx, 2*callTimeout)
		defer cancel()
		err = j.cfg.CheckMerge(limited, host.ID, host.Address)
	}
	if err == nil {
		err = j.checkSettings(ctx, host.ID, a)
	}
	if ctx.Err() != nil {
		return false // the members had no time to respond
	}
	j.recordExclusion(err)
	if errors.Is(err, ErrOtherHistory) {
		j.exit.reportFatal(err)
	} else if err != nil {
		j.warnOnce("waiting to join the cluster", err)
	}
	return err == nil
}

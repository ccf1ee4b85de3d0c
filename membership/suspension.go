package membership

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership/internal/formation"
)

// suspendedState has the reason why this member is suspended. Without it, a restart would turn a cluster that was
// bootstrapped by mistake into an established one.
const suspendedState = "suspended"

// loadSuspension resumes a suspension after a restart.
func (j *joiner) loadSuspension() {
	if reason := j.savedSuspension.load(j.cfg.Storage); reason != "" && j.isOnlyMember() {
		j.recordSuspension(errors.New(reason))
	}
}

// updateSuspension applies the current facts to Snapshot.Suspension.
func (j *joiner) updateSuspension() {
	j.decisionLock.Lock()
	defer j.decisionLock.Unlock()
	j.recordSuspension(formation.Decide(j.facts(j.ledger.Roster())).Suspension)
}

// recordSuspension sets Snapshot.Suspension, saves it and logs its changes. reason may be nil. After Start, the
// caller holds decisionLock.
func (j *joiner) recordSuspension(reason error) {
	before := j.suspension.Load()
	if errorText(reason) != errorText(before) {
		j.suspension.Store(reason)
		j.view.refresh()
	}
	if before == nil && reason != nil {
		j.logger.Error("rejecting requests above level one", "reason", reason)
	} else if before != nil && reason == nil {
		j.logger.Info("no longer rejecting requests above level one")
	}
	if (reason == nil) == (j.savedSuspension.text.Load() == "") {
		return // the text changes with each inviter
	}
	if err := j.savedSuspension.store(j.cfg.Storage, errorText(reason)); err != nil {
		j.warnOnce("cannot record whether this node rejects requests above level one", err)
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// onlyMember returns the member of this replica's cluster, if there is exactly one.
func (j *joiner) onlyMember() (_ Member, found bool) {
	members := j.ledger.Roster().Members()
	if !j.cfg.Replica || len(members) != 1 || members[0] == j.cfg.ID {
		return Member{}, false
	}
	return j.view.Snapshot().Member(members[0])
}

// pingOnlyMember lets a replica find out whether its member is suspended, even if it has no clients. The error
// reaches Membership.Rejected.
func (j *joiner) pingOnlyMember(ctx context.Context) {
	if member, found := j.onlyMember(); found {
		j.messenger.isReachable(ctx, member)
	}
}

// suspendedMember returns formation.Facts.SuspendedMember.
func (j *joiner) suspendedMember(f formation.Facts) string {
	if time.Since(j.rejectedAt.Load()) >= repetitionTime*j.cfg.ProbeInterval {
		return ""
	}
	if i := slices.IndexFunc(f.Peers, func(p formation.Peer) bool { return p.IsMember }); i >= 0 {
		return f.Peers[i].Address // this replica has not joined yet
	}
	member, _ := j.onlyMember()
	return member.Address
}

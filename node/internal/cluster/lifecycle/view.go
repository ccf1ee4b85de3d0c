package lifecycle

import (
	"context"
	"sync"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

// Bridge connects the membership and the replication of one node, and implements replication.Members.
// The two depend on each other, so the caller sets each field as soon as it has created that part.
type Bridge struct {
	*membership.Membership
	Replication *replication.Node

	defaultQuorum bool
	isSyncKnown   chan struct{}
	first         sync.Once
}

var _ replication.Members = (*Bridge)(nil)

// NewBridge returns a Bridge without its parts. With defaultQuorum, the default consistency level is quorum.
func NewBridge(defaultQuorum bool) *Bridge {
	return &Bridge{defaultQuorum: defaultQuorum, isSyncKnown: make(chan struct{})}
}

// Configure returns cfg with the fields through which the membership uses the replication.
func (b *Bridge) Configure(cfg membership.Config) membership.Config {
	cfg.View = b.newView
	cfg.OnSuspicion = func(id string) { b.Replication.Monitor.ExchangeSoon(id) }
	cfg.CanSpare = func(ctx context.Context) error { return b.Replication.Monitor.AwaitSafeRemoval(ctx) }
	cfg.BrokenDisks = []string{string(replication.DiskFailed), string(replication.DiskHangs)}
	cfg.FullDisk = string(replication.DiskFull)
	return cfg
}

// View implements replication.Members.
func (b *Bridge) View() *replication.View { return b.Snapshot().View.(*replication.View) }

// SetSynced implements replication.Members.
func (b *Bridge) SetSynced(synced bool) {
	b.Membership.SetSynced(synced)
	b.first.Do(func() { close(b.isSyncKnown) })
}

// SyncKnown returns a channel that is closed once the node knows whether it is synced.
func (b *Bridge) SyncKnown() <-chan struct{} { return b.isSyncKnown }

// SuspensionError returns s.Suspension as an error for clients, or nil.
func SuspensionError(s *membership.Snapshot) error {
	if s.Suspension == nil {
		return nil
	}
	return errkind.Errorf(replication.ErrNotReady, verdict.SuspensionPrefix+"%v.", s.Suspension)
}

// newView implements membership.Config.View.
func (b *Bridge) newView(s *membership.Snapshot, before any) any {
	view := replication.View{Self: s.Self, Cluster: s.ClusterID, Rosters: s.Rosters, Forming: s.Awaited > 0}
	view.HadCopy = b.Replication != nil && b.Replication.Replica.SyncState.HadCopy(&view) // SetSynced rebuilds the view
	if s.Exclusion != nil {
		view.Exclusion = errkind.Errorf(replication.ErrNotReady, verdict.ExclusionPrefix+"%v.", s.Exclusion)
	}
	view.Suspension = SuspensionError(s)
	if b.defaultQuorum {
		view.DefaultLevel = replication.LevelQuorum
	}
	for _, member := range s.Members {
		if !member.Enrolled && member.ID != s.Self {
			continue
		}
		view.Members = append(view.Members, replication.Member{
			ID: member.ID, Name: member.Name, Live: member.Live, Synced: member.Synced, Replica: member.Replica,
			Draining: member.State == membership.Draining, Disk: replication.Disk(member.Disk), Vacant: member.Vacant,
			Gone: member.State == membership.Failed || member.State == membership.Stopped,
			Cold: member.Warmth.IsCold(), Reading: member.Warmth.IsReading(),
			WarmingUp: member.Warmth == membership.WarmingUp,
			SlowReads: member.Warmth&membership.SlowReads != 0, FastReads: member.Warmth&membership.FastReads != 0,
		})
	}
	last, _ := before.(*replication.View)
	next := replication.NewView(view, last)
	if !next.Synced && b.Replication != nil {
		b.Replication.ViewChanged()
	}
	return next
}

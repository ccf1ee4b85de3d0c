package node

import (
	"context"
	"fmt"
	"time"

	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/node/verdict"
)

const (
	statusInterval = time.Second // between two checks of the status line
	// watchdogFraction is how many messages the watchdog gets within its time, so that one may be
	// late.
	watchdogFraction = 3
	roundInterval    = 50 * time.Millisecond // between two checks of the membership's progress
)

// notify sends a message to the supervisor.
func (n *Node) notify(message string) {
	if n.cfg.Notify == nil {
		return
	}
	if err := n.cfg.Notify(message); err != nil {
		n.logger.Warn("cannot notify the supervisor", "error", err)
	}
}

// notifyStatus sends the status of this node to the supervisor until ctx ends. It reports the node
// as ready once the node has looked for other members, even if it found none: otherwise a unit that
// is ordered after that of another node could wait for ever.
func (n *Node) notifyStatus(ctx context.Context) {
	n.notify("STATUS=" + n.statusLine())
	select {
	case <-ctx.Done():
		return
	case <-n.membership.Discovered():
	}
	sent := n.statusLine()
	n.notify("READY=1\nSTATUS=" + sent)
	n.isReadySent.Store(true)
	for sleep.For(ctx, statusInterval) == nil {
		if line := n.statusLine(); line != sent {
			sent = line
			n.notify("STATUS=" + line)
		}
	}
}

// handleReload loads all files again after a signal from Config.Reload.
func (n *Node) handleReload() {
	isReady := n.isReadySent.Load() // READY=1 would be too early otherwise
	if isReady {
		n.notify("RELOADING=1")
	}
	n.reloadAllFiles()
	if isReady {
		n.notify("READY=1")
	}
}

// statusLine describes in a line whether this node is ready and how many members are alive.
func (n *Node) statusLine() string {
	s := n.membership.Snapshot()
	if !s.Joined() {
		return fmt.Sprintf("Joining at %s: no member of cluster %s has been reached yet", n.Address(), n.cfg.Cluster)
	}
	members := fmt.Sprintf("%d of %s alive in cluster %s", s.Alive(), verdict.Count(s.Known(), "member", "members"), n.cfg.Cluster)
	if err := n.api.Ready(); err != nil {
		return fmt.Sprintf("Not ready at %s: %v; %s", n.Address(), err, members)
	}
	return fmt.Sprintf("Ready at %s; %s", n.Address(), members)
}

// progress shows whether a node does its work.
type progress struct {
	syncs  func() uint64 // how often the journal was synced
	probe  func() error  // makes the journal sync something; returns an error if the disk refuses
	rounds func() uint64 // how often membership has done its regular work
}

// feedWatchdog calls feed at intervals below timeout until ctx ends, as long as both counters rise.
// If the journal or the membership hangs, the node is of no use and must be restarted.
//
// A disk that is full or returns errors does not count as hanging. A restart would not help, and
// the node can still serve its data.
func (p progress) feedWatchdog(ctx context.Context, timeout time.Duration, feed func()) {
	for {
		syncs := p.syncs()
		rounds := p.rounds()
		if sleep.For(ctx, timeout/watchdogFraction) != nil {
			return
		}
		if p.syncs() == syncs {
			_ = p.probe() // an error is reported elsewhere, and shows that the disk responds
		}
		for p.rounds() == rounds {
			if sleep.For(ctx, roundInterval) != nil {
				return
			}
		}
		feed()
	}
}

// feedWatchdog feeds the watchdog of the supervisor until ctx ends.
func (n *Node) feedWatchdog(ctx context.Context) {
	progress{n.syncs.Load, n.store.Probe, n.membership.Rounds}.feedWatchdog(ctx, n.cfg.Watchdog, func() { n.notify("WATCHDOG=1") })
}

// recordSync records that the journal was synced, which took so long.
func (n *Node) recordSync(took time.Duration) {
	n.syncs.Add(1)
	n.metrics.ObserveSync(took)
}

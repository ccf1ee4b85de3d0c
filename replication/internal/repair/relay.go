package repair

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/wait"
)

// relaysPerTick is how often reports are requested during one tick of the Collector.
const relaysPerTick = 4

// relay keeps a broken link from blocking the Collector. It asks a member for the seen sets of the
// nodes that this node cannot reach. Once this node has seen all writes of such a set, the set counts
// as pulled, like a direct report in Syncer.clearPending. The member's response carries its roster,
// and with it the learners that the unreachable node knew.
type relay struct {
	cfg config
	// pending has the reports with writes that this node still lacks, by node id. A later report does
	// not replace one, because a node that is always slightly behind would then never complete any.
	pending map[string]kv.Reported
}

// run relays reports until ctx is done.
func (r *relay) run(ctx context.Context) {
	pause := max(Interval, r.cfg.TombstoneAge/replica.AgeSteps/relaysPerTick)
	for wait.Sleep(ctx, pause) == nil {
		view := r.cfg.Members.View()
		if !view.Synced || !slices.ContainsFunc(view.Members, needsRelay) || r.cfg.Store.TombstoneCount() == 0 {
			clear(r.pending)
			continue
		}
		r.recordPulls(view)
		if err := r.requestReports(ctx, view); err != nil {
			r.cfg.Logger.Debug("cannot request the seen sets of unreachable nodes", "error", err)
		}
	}
}

// needsRelay reports whether a node serves others, but does not respond to this node.
func needsRelay(m quorum.Member) bool { return m.Synced && !m.Live && !m.Gone }

// recordPulls records the pending reports whose writes have all arrived.
func (r *relay) recordPulls(view *quorum.View) {
	local := r.cfg.Replica.Seen()
	for id, report := range r.pending {
		if m, _ := view.Member(id); !needsRelay(m) {
			delete(r.pending, id)
		} else if report.Seen.Missing(local) == 0 {
			r.cfg.Replica.SyncHistory.RecordPull(id, report.Generation, report.Seen)
			delete(r.pending, id)
		}
	}
}

// requestReports adds the reports of a random member to the pending ones.
func (r *relay) requestReports(ctx context.Context, view *quorum.View) error {
	sources := slices.DeleteFunc(slices.Clone(view.Others), func(m quorum.Member) bool { return !m.Live || !m.Synced })
	if len(sources) == 0 {
		return nil
	}
	reports, err := callPeer(ctx, func(ctx context.Context) ([]kv.Reported, error) {
		return r.cfg.Peers.Reported(ctx, sources[rand.IntN(len(sources))].ID)
	})
	if err != nil {
		return err
	}
	for _, report := range reports {
		m, _ := view.Member(report.ID)
		before, isPending := r.pending[report.ID]
		if needsRelay(m) && (!isPending || report.Generation > before.Generation) {
			r.pending[report.ID] = report
		}
	}
	return nil
}

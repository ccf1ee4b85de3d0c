package lifecycle

import (
	"sync/atomic"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
)

// PubSubViews derives a pubsub.View from each membership snapshot, and caches the latest one.
type PubSubViews struct {
	Membership *membership.Membership
	latest     atomic.Pointer[pubSubView]
}

type pubSubView struct {
	pubsub.View
	source *membership.Snapshot
}

// Current implements pubsub.Config.View.
func (v *PubSubViews) Current() *pubsub.View {
	s := v.Membership.Snapshot()
	view := v.latest.Load()
	if view == nil || view.source != s {
		view = &pubSubView{View: newPubSubView(s), source: s}
		v.latest.Store(view)
	}
	return &view.View
}

func newPubSubView(s *membership.Snapshot) pubsub.View {
	view := pubsub.View{Rosters: s.Rosters, Suspension: SuspensionError(s)}
	for _, m := range s.Members {
		if m.Live && m.ID != s.Self {
			if m.Replica {
				view.Replicas = append(view.Replicas, m.ID)
			} else {
				view.Peers = append(view.Peers, m.ID)
			}
		}
	}
	return view
}

package api

import (
	"maps"
	"slices"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/health/dbhealth"
	"github.com/protocol7/snakes/node/internal/health/events"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// For returns the API as the holder of a grant may use it: its Coordinator, Store, Changes and
// Events reach only the keys in the scope. Every handler runs on such a view.
func (a *API) For(grant token.Grant) *API {
	if access.IsUnrestricted(grant) {
		return a.unrestricted
	}
	return a.views.For(grant)
}

// newView returns a copy of the unrestricted API that applies a policy.
func (a *API) newView(policy *access.Policy) *API {
	view := *a
	view.applyPolicy(policy)
	view.Changes = scopedChanges{policy, a.Changes}
	view.Events = scopedEvents{policy, a.Events}
	return &view
}

// applyPolicy makes the Coordinator and the Store of a apply a policy.
func (a *API) applyPolicy(policy *access.Policy) {
	a.policy = policy
	a.Coordinator = access.NewCoordinator(policy, a.Config.Coordinator)
	a.Store = access.NewStore(policy, a.Config.Store)
}

// checkScope returns an error if a request names a key outside the scope. The view would reject the
// key as well, but only after the handler has read the request body.
func (a *API) checkScope(key string) error {
	if key == "" {
		return nil
	}
	return a.policy.CheckRead(key)
}

// RestrictView returns a node's view without the applications and keys that viewer may not see. It
// does not modify the slices of view. Every field of client.Members that names a token or a key must be
// filtered here, unless Status.AddTokens adds it for one viewer.
func RestrictView(view client.Members, viewer token.Grant) client.Members {
	if !viewer.ReachesAll() { // error texts are hidden as in events
		if failure := view.Backups.Failure; failure != nil {
			view.Backups.Failure = &client.BackupFailure{Age: failure.Age, Scheduled: failure.Scheduled}
		}
		if view.Backups.DestinationError != "" {
			view.Backups.DestinationError = "the node's log has the reason"
		}
	}
	if viewer.Prefix == "" {
		return view
	}
	dbhealth.Set(&view, dbhealth.Visible(viewer, view.DatabaseHealth))
	var throttled []client.Throttled
	for _, t := range view.Throttled {
		if slices.Contains(t.Tokens, viewer.Name) {
			t.Tokens = []string{viewer.Name}
			throttled = append(throttled, t)
		}
	}
	view.Throttled = throttled
	return view
}

// scopedChanges confines watches to the scope of a policy.
type scopedChanges struct {
	policy *access.Policy
	all    changes
}

// Watch rejects a key outside the scope, and narrows a prefix to the scope.
func (c scopedChanges) Watch(scope replication.Scope, from replication.Marker) (*replication.Watch, error) {
	var err error
	if scope.Exact {
		err = c.policy.CheckRead(scope.Prefix)
	} else {
		scope.Prefix, err = c.policy.Narrow(scope.Prefix)
	}
	if err != nil {
		return nil, err
	}
	return c.all.Watch(scope, from)
}

// scopedEvents hides key names in events from tokens that may not read all keys. Events contain
// keys while the log level is debug.
type scopedEvents struct {
	policy *access.Policy
	all    eventLog
}

// After removes foreign keys from the events, and also error texts, which may quote a key. For a
// token with a scope, it also omits the events that name another token.
func (e scopedEvents) After(number uint64) ([]events.Event, <-chan struct{}) {
	kept, changed := e.all.After(number)
	if e.policy.Grant.ReachesAll() {
		return kept, changed
	}
	if viewer := e.policy.Grant; viewer.Prefix != "" {
		kept = slices.DeleteFunc(kept, func(event events.Event) bool {
			name := event.Fields["token"]
			return name != "" && name != viewer.Name
		})
	}
	for i := range kept {
		kept[i].Fields = maps.Clone(kept[i].Fields)
		maps.DeleteFunc(kept[i].Fields, func(name, value string) bool {
			return name == "error" || name == "panic" || name == "key" && !e.policy.Grant.Reaches(value)
		})
	}
	return kept, changed
}

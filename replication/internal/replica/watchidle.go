package replica

import "github.com/protocol7/snakes/replication/seen"

// idleWatches indexes the idle watches of a hub, so that the cost of a step does not depend on how many
// watches it does not concern. The outer key is the length of the scope's prefix. No inner map is empty.
//
// Invariant: an idle watch has delivered all changes of its scope up to the hub's target.
type idleWatches map[int]map[Scope]map[*Watch]struct{}

// everyStep contains no key. It is the scope under which a watch waits for the end of its backlog,
// which it must report even if none of its keys has changed.
var everyStep = Scope{Exact: true}

// idleScope returns the scope under which w is indexed.
func (w *Watch) idleScope() Scope {
	if w.backlog != nil {
		return everyStep
	}
	return w.scope
}

func (idle idleWatches) add(w *Watch) {
	scope := w.idleScope()
	n := len(scope.Prefix)
	if idle[n] == nil {
		idle[n] = make(map[Scope]map[*Watch]struct{})
	}
	if idle[n][scope] == nil {
		idle[n][scope] = make(map[*Watch]struct{})
	}
	idle[n][scope][w] = struct{}{}
}

// wakeWatch removes w if it is idle, advances its position to target, and signals w.wake.
func (idle idleWatches) wakeWatch(w *Watch, target *seen.Set) {
	scope := w.idleScope()
	n := len(scope.Prefix)
	if _, isIdle := idle[n][scope][w]; !isIdle {
		return
	}
	delete(idle[n][scope], w)
	if len(idle[n][scope]) == 0 {
		delete(idle[n], scope)
	}
	if len(idle[n]) == 0 {
		delete(idle, n)
	}
	if w.delivered.Missing(target) == 0 { // otherwise the watch is ahead
		w.delivered = target
	}
	w.wake.Send()
}

func (idle idleWatches) wakeScope(scope Scope, target *seen.Set) {
	for w := range idle[len(scope.Prefix)][scope] {
		idle.wakeWatch(w, target)
	}
}

func (idle idleWatches) wakeAll(target *seen.Set) {
	for _, scopes := range idle {
		for scope := range scopes {
			idle.wakeScope(scope, target)
		}
	}
}

// wakeConcerned wakes the watches that must deliver s, which starts at the hub's target.
func (idle idleWatches) wakeConcerned(s *Step) {
	idle.wakeScope(everyStep, s.Before)
	for n := range idle {
		for _, c := range s.Changes {
			if len(c.Key) >= n {
				idle.wakeScope(Scope{Prefix: c.Key[:n]}, s.Before)
			}
			if len(c.Key) == n {
				idle.wakeScope(Scope{Prefix: c.Key, Exact: true}, s.Before)
			}
		}
	}
}

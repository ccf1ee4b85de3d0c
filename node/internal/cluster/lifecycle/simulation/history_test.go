package simulation

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/protocol7/snakes/membership"
)

// history records the rosters of a program, and the members that it has lost.
type history struct {
	w *world

	mu      sync.Mutex // guards the fields below
	rosters [][]string // those that were in force or proposed since the cluster had formed
	inForce [][]string // the ones of them that were in force, oldest first
	// destroyed has the ids of the nodes whose disks are gone.
	destroyed []string
	// leavers has, for each node that was asked to leave, the nodes that could not store writes by then.
	leavers map[string][]string
}

// begin starts the record with the roster of the cluster that has formed.
func (h *history) begin(s *membership.Snapshot) {
	roster := s.Rosters[0]
	h.w.note("formed: %s", h.w.namesOf(roster))
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rosters = [][]string{roster}
	h.inForce = [][]string{roster}
}

// observe records the rosters in a snapshot of any node.
func (h *history) observe(s *membership.Snapshot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rosters == nil || h.w.isStray(s.ClusterID) {
		return
	}
	for i, roster := range s.Rosters {
		isSame := func(other []string) bool { return slices.Equal(other, roster) }
		if !slices.ContainsFunc(h.rosters, isSame) {
			h.rosters = append(h.rosters, roster)
			h.w.note("proposed: %s", h.w.namesOf(roster))
		}
		if i == 0 && !slices.ContainsFunc(h.inForce, isSame) {
			h.checkLeave(h.inForce[len(h.inForce)-1], roster)
			h.inForce = append(h.inForce, roster)
			h.w.note("in force: %s", h.w.namesOf(roster))
		}
	}
}

// checkLeave fails the program if a node has left although the majority that remains was already unable to write
// when it was asked to. The caller holds h.mu.
func (h *history) checkLeave(before, after []string) {
	for leaver, unable := range h.leavers {
		p := h.w.processOf(leaver)
		if p == nil || !p.isLeaving.Load() || !slices.Contains(before, leaver) || len(after) >= len(before) {
			continue
		}
		if able := without(after, unable); !slices.Contains(after, leaver) && len(able) <= len(after)/2 {
			h.w.fail("unsafe leave: %s leaves %s, of which only %s can write",
				p.machine.name, h.w.namesOf(after), h.w.namesOf(able))
		}
	}
}

func (h *history) recordDestroyed(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.destroyed = append(h.destroyed, id)
}

// recordLeave records a request to leave. broken has the nodes with a lasting disk fault.
func (h *history) recordLeave(id string, broken []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leavers[id] = slices.Concat(h.destroyed, broken)
}

// isTolerable reports whether no roster with a lost member tolerates fewer losses than the program has had. A member
// that was removed without leaving counts as lost, and so do the nodes in more.
func (h *history) isTolerable(more ...string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	removed := without(slices.Concat(h.inForce...), h.inForce[len(h.inForce)-1])
	lost := slices.Concat(without(removed, slices.Collect(maps.Keys(h.leavers))), h.destroyed, more)
	members := slices.Concat(h.rosters...)
	lost = slices.Compact(slices.Sorted(slices.Values(without(lost, without(lost, members)))))
	return !slices.ContainsFunc(h.rosters, func(roster []string) bool {
		return len(without(roster, lost)) < len(roster) && len(lost) > (len(roster)-1)/2
	})
}

func without(ids, others []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return slices.Contains(others, id) })
}

// namesOf returns the sorted names of nodes, in braces.
func (w *world) namesOf(ids []string) string {
	var names []string
	for _, id := range ids {
		name, _ := w.names.Load(id)
		names = append(names, name.(string))
	}
	slices.Sort(names)
	return "{" + strings.Join(names, " ") + "}"
}

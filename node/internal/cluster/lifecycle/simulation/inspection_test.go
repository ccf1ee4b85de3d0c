package simulation

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication"
)

// inspect checks the invariants after each step, and at least once per tick, until the program ends.
func (w *world) inspect() {
	for {
		select {
		case <-w.life.Done():
			return
		case <-w.changed:
			time.Sleep(time.Nanosecond) // the node finishes its step first
		case <-time.After(tick):
		}
		w.inspectStores()
		w.probeStrayClusters()
	}
}

// inspectSoon wakes inspect. It never blocks.
func (w *world) inspectSoon() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// reader is a synced member, with the view that it would send with its response to a read.
type reader struct {
	*process
	view *replication.View
}

// inspectStores fails the program if some synced members could serve a read, although none of them has an
// acknowledged write. Whether they can reach each other at the moment does not matter.
func (w *world) inspectStores() {
	writes := w.clients.acknowledgedWrites()
	var readers []reader
	for _, p := range w.processes() {
		if view := p.View(); view.Cluster == w.clusterID() && view.Synced && view.InForce(p.id) {
			readers = append(readers, reader{p, view})
		}
	}
	// Each bit of a set stands for one reader. Most writes are missing on the same few sets.
	missed := make(map[uint]string)
	for key, version := range writes {
		var lacking uint
		for i, r := range readers {
			if meta, _ := r.records.Lookup(key); meta.Version.Compare(version) < 0 { // zero if it is not found
				lacking |= 1 << i
			}
		}
		missed[lacking] = key
	}
	for _, lacking := range slices.Sorted(maps.Keys(missed)) {
		for set := lacking; set > 0; set = (set - 1) & lacking {
			if ids, canServe := quorumOf(readers, set); canServe {
				w.fail("lost write: %s could serve a read without %s\n%s", w.namesOf(ids), missed[lacking], w.describe())
			}
		}
	}
}

// quorumOf returns the ids of a set of readers, and reports whether they are a quorum in the views of them all.
func quorumOf(readers []reader, set uint) (ids []string, isQuorum bool) {
	var views []*replication.View
	for i, r := range readers {
		if set&(1<<i) != 0 {
			ids = append(ids, r.id)
			views = append(views, r.view)
		}
	}
	return ids, !slices.ContainsFunc(views, func(v *replication.View) bool {
		return !v.HasMajority(func(i int) bool { return slices.Contains(ids, v.Members[i].ID) })
	})
}

// recordContact records that the node at an address has responded to an invitation of any kind.
func (w *world) recordContact(address string) {
	for _, m := range w.present() {
		if m.address == address && !m.isSuccessor && !m.isReached.Swap(true) {
			w.note("a member has reached %s", m.name)
			w.inspectSoon()
		}
	}
}

// probeStrayClusters sends requests to each node of a cluster that was bootstrapped by mistake, once a member has
// reached one of its nodes. It fails the program if any is acknowledged.
func (w *world) probeStrayClusters() {
	for _, p := range w.processes() {
		cluster := p.View().Cluster
		isReached := func(m *machine) bool { return m.isReached.Load() && m.view().Cluster == cluster }
		if !w.isStray(cluster) || !slices.ContainsFunc(w.present(), isReached) {
			continue
		}
		w.running.Go(func() {
			_, _, readErr := p.Replication.Get(p.life, "stray", replication.LevelDefault)
			_, writeErr := p.Replication.Put(p.life, "stray", nil, "", replication.LevelDefault)
			isServed := readErr == nil || errors.Is(readErr, replication.ErrNotFound) || writeErr == nil
			if isServed && p.View().Cluster == cluster {
				w.fail("second cluster: %s serves requests after a member has reached it", p.machine.name)
			}
		})
	}
}

// isStray reports whether a cluster id is neither empty nor that of the clients' cluster.
func (w *world) isStray(cluster string) bool {
	return cluster != "" && w.clusterID() != "" && cluster != w.clusterID()
}

// clusterID returns the id of the cluster that has acknowledged the first write, or "".
func (w *world) clusterID() string {
	id, _ := w.cluster.Load().(string)
	return id
}

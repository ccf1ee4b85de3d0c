package model

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// book logs the writes, the guarantees given to clients, and the violations. Guarded by world.mu.
type book struct {
	broken []string
	// records are all records that were ever passed to a disk, by dot. holders are the disks on
	// which each, or a newer record of its key, was durable.
	records map[version.Dot]replication.Record
	holders map[version.Dot]map[*disk]bool
	// current is the subset of holders that stored the record itself, instead of a newer one.
	current map[version.Dot]map[*disk]bool
	// acceptors are the disks that have promised a ballot with each dot.
	acceptors map[version.Dot][]*disk
	// dropped is the highest version of a tombstone of each key that was collected somewhere.
	dropped   map[string]version.Version
	collected int // the number of tombstones dropped on all nodes
	// promises are the responses to clients that constrain later responses.
	promises []promise
	// attempts are the conditional writes that may have taken effect.
	attempts []attempt
	// rosters that ever were in force anywhere, by hash.
	rosters map[string]roster.Roster
	// due is the earliest real time at which each value with a TTL may expire.
	due map[string]time.Time
	// forgotten are the nodes that were asked to leave or to be forgotten.
	forgotten map[string]bool
	// vacated are the nodes whose seats a member has tried to vacate.
	vacated map[string]bool
	// removedReplicas are the replicas that a roster has removed.
	removedReplicas map[string]bool
}

// promise is the guarantee that a response implies: key is at version or a later one. It is
// unrelated to Paxos promises.
type promise struct {
	key     string
	version version.Version
	holders []*disk
	// overwritten is true for a plain write that a majority rejected, and that was acknowledged because a
	// later write had replaced it. It is ordered right before that write, not at its own version.
	overwritten bool
	// quorum is true if a majority of the members has the version, so that every quorum sees it.
	// majority is the size of that majority.
	quorum   bool
	majority int
	what     string
}

func newBook() book {
	return book{
		due:     make(map[string]time.Time),
		records: make(map[version.Dot]replication.Record), holders: make(map[version.Dot]map[*disk]bool),
		dropped: make(map[string]version.Version), rosters: make(map[string]roster.Roster), forgotten: make(map[string]bool),
		vacated: make(map[string]bool), removedReplicas: make(map[string]bool),
		acceptors: make(map[version.Dot][]*disk), current: make(map[version.Dot]map[*disk]bool),
	}
}

// breaks records a violation.
func (w *world) breaks(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.broken = append(w.broken, fmt.Sprintf(format, args...))
}

// given records the writes that were passed to a disk, and checks that each dot identifies one
// write.
func (w *world) given(records []replication.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range records {
		before, known := w.records[r.Version.Dot]
		same := before.Key == r.Key && before.Version == r.Version && before.Deleted == r.Deleted && bytes.Equal(before.Value, r.Value)
		if known && !same {
			w.broken = append(w.broken, fmt.Sprintf("one dot names two writes: %v of %s and %v of %s", before.Version, before.Key, r.Version, r.Key))
		}
		w.records[r.Version.Dot] = r
		w.early(r)
	}
}

// early checks that a tombstone does not expire a value before its time. The caller holds w.mu.
func (w *world) early(tombstone replication.Record) {
	if !w.timely || !tombstone.Deleted || tombstone.Version.Logical%2 == 0 {
		return
	}
	var ended replication.Record // of concurrent writes with one timestamp, the one that has replaced the others
	for _, r := range w.records {
		isEnded := r.Key == tombstone.Key && r.Version.Timestamp.Next() == tombstone.Version.Timestamp
		if isEnded && r.Version.Compare(ended.Version) > 0 {
			ended = r
		}
	}
	if due := w.due[string(ended.Value)]; ended.Ends != 0 && time.Now().Before(due) {
		w.broken = append(w.broken, fmt.Sprintf("end: %v of %s was ended %v too early", ended.Version, ended.Key, time.Until(due)))
	}
}

// expectExpiry records that a value is about to be written with a TTL.
func (w *world) expectExpiry(value []byte, ttl time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.due[string(value)] = time.Now().Add(ttl - ttl/5000) // clocks are assumed to drift by up to 200 ppm
}

// inTime checks that a returned value had not expired on all clocks when the read started.
func (w *world) inTime(r replication.Record, began time.Time, what string) {
	if late := began.Sub(time.UnixMilli(r.Ends)); w.timely && r.Ends != 0 && late > 750*time.Millisecond {
		w.breaks("end: %s returned %v, which had ended %v before", what, r.Version, late)
	}
}

// holds records that r is durable on a disk, and checks that it does not resurrect a deleted key.
func (w *world) holds(d *disk, r replication.Record, current bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.holders[r.Version.Dot] == nil {
		w.holders[r.Version.Dot] = make(map[*disk]bool)
		w.current[r.Version.Dot] = make(map[*disk]bool)
	}
	if !w.isReplica(d.name) { // no guarantee may depend on the copy of a replica
		w.holders[r.Version.Dot][d] = true
		if current {
			w.current[r.Version.Dot][d] = true
		}
	}
	if gone := w.dropped[r.Key]; current && !d.lost && r.Version.Compare(gone) < 0 {
		w.broken = append(w.broken, fmt.Sprintf("I5: %s%s took %v of %s after the tombstone %v was collected", d.name, d.id[30:], r.Version, r.Key, gone))
	}
}

// collects records that a tombstone was dropped.
func (w *world) collects(key string, v version.Version) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.collected++
	if v.Compare(w.dropped[key]) > 0 {
		w.dropped[key] = v
	}
}

// leaves records that a node has left after its handoff, and checks that other nodes have its
// acknowledged writes.
func (w *world) leaves(p *process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgotten[p.id] = true
	left := p.volume.disk
	for i := range w.promises {
		promise := &w.promises[i]
		if !slices.Contains(promise.holders, left) {
			continue
		}
		for _, d := range w.disks {
			if d != left && !d.lost && d.memory.Seen().Has(promise.version.Dot) && !slices.Contains(promise.holders, d) {
				promise.holders = append(promise.holders, d)
			}
		}
		if !slices.ContainsFunc(promise.holders, func(d *disk) bool { return d != left && !d.lost }) {
			w.broken = append(w.broken, fmt.Sprintf("I3: %s%s left, and nobody else has seen what %s promised", left.name, left.id[30:], promise.what))
		}
	}
}

// inForce records a roster in force, and checks it against the earlier ones.
func (w *world) inForce(r roster.Roster) {
	if r.IsZero() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.rosters[r.Hash()]; known {
		return
	}
	for _, other := range w.rosters {
		if !r.Contains(other) && !other.Contains(r) {
			w.broken = append(w.broken, fmt.Sprintf("I8: rosters not of one chain: %v and %v", r, other))
		}
	}
	w.rosters[r.Hash()] = r
	w.checkSeats(r)
	for _, id := range r.Removed {
		d := w.disks[id]
		switch {
		case d == nil:
			w.broken = append(w.broken, "I8: a node was removed that never was: "+id)
			continue
		case w.isReplica(d.name):
			w.removedReplicas[id] = true
		case !w.forgotten[id] && !w.vacated[id] && !w.replaced(d):
			w.broken = append(w.broken, fmt.Sprintf("I8: node %s%s was removed, which nobody asked for", d.name, d.id[30:]))
		}
		d.lost = true
	}
}

// replaced reports whether there was another node on the machine of a disk.
func (w *world) replaced(d *disk) bool {
	for id, other := range w.disks {
		if other.name == d.name && id != d.id {
			return true
		}
	}
	return false
}

// promised records a response to a client, and checks that the version is durable on at least acks
// disks.
func (w *world) promised(p promise, acks int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for d := range w.holders[p.version.Dot] {
		p.holders = append(p.holders, d)
	}
	for _, d := range w.disks {
		held, err := d.memory.Lookup(p.key)
		if err == nil && held.Version.Compare(p.version) > 0 && !slices.Contains(p.holders, d) && !w.isReplica(d.name) {
			p.holders = append(p.holders, d) // it has a newer version instead
		}
	}
	if len(p.holders) < acks {
		w.broken = append(w.broken, fmt.Sprintf("I3: %s was answered for %d nodes, and was durable at %d", p.what, acks, len(p.holders)))
	}
	w.promises = append(w.promises, p)
}

// lost returns how many of the disks on which p was durable are lost.
func (p promise) lost() int {
	lost := 0
	for _, d := range p.holders {
		if d.lost {
			lost++
		}
	}
	return lost
}

// binds reports whether a quorum read that started at the given time must see p. Fewer than a
// majority of p's disks may be lost, none of those may belong to a forgotten node, and each loss
// must have been detected by then. An old copy can go undetected for a long time.
func (w *world) binds(p promise, at time.Time) bool {
	for _, d := range p.holders {
		if d.lost && (w.forgotten[d.id] || !d.noticedBy(at)) {
			return false
		}
	}
	return p.quorum && p.lost() < p.majority
}

// noticedBy reports whether the loss of d, and of its lost successors, was detected by the given
// time.
func (d *disk) noticedBy(at time.Time) bool {
	for ; d.next != nil; d = d.next {
		if d.noticed.After(at) {
			return false
		}
	}
	return !d.copied
}

// seesAll checks the result of a quorum read. promises is the number of promises that existed when
// the read started.
func (w *world) seesAll(key string, found version.Version, began time.Time, promises int, what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if found.IsZero() {
		found = w.dropped[key]
	}
	for _, p := range w.promises[:promises] {
		if p.key == key && found.Compare(p.version) < 0 && w.binds(p, began) {
			w.broken = append(w.broken, fmt.Sprintf("I7: %s found %v, after %s at %v, then on %s", what, found, p.what, p.version, places(p.holders)))
		}
	}
}

// places names disks, those that are lost in brackets.
func places(disks []*disk) string {
	var names []string
	for _, d := range disks {
		name := d.name + strings.TrimLeft(d.id, "0")
		if d.lost {
			name = "(" + name + ")"
		}
		names = append(names, name)
	}
	return strings.Join(names, " ")
}

// whole checks that a record returned by a read was actually written.
func (w *world) whole(r replication.Record, what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	written, known := w.records[r.Version.Dot]
	if !known || written.Version != r.Version || written.Key != r.Key || !bytes.Equal(written.Value, r.Value) || written.Deleted {
		w.broken = append(w.broken, fmt.Sprintf("I6: %s returned %q at %v, which was never written", what, r.Value, r.Version))
	}
}

// unfounded checks that a node that has seen a dot has its record or a newer one, unless a later
// tombstone has been collected.
func (w *world) unfounded() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.processes {
		has := p.volume.Memory.Seen()
		for dot, r := range w.records {
			if !has.Has(dot) {
				continue
			}
			held, err := p.volume.Memory.Lookup(r.Key)
			collected := errors.Is(err, replication.ErrNotFound) && w.dropped[r.Key].Compare(r.Version) >= 0
			if !collected && held.Version.Compare(r.Version) < 0 {
				w.broken = append(w.broken, fmt.Sprintf("%s%s has seen %v of %s but holds %v", p.machine.name, p.id[30:], r.Version, r.Key, held.Version))
			}
		}
	}
}

// verdict returns the first few distinct violations.
func (w *world) verdict() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.broken) == 0 {
		return nil
	}
	var errs []error
	for _, what := range slices.Compact(w.broken)[:min(5, len(slices.Compact(w.broken)))] {
		errs = append(errs, errors.New(what))
	}
	return errors.Join(errs...)
}

// unsettled returns an error unless the cluster has converged, as it must once faults and writes
// have stopped.
func (w *world) unsettled() error {
	var errs []error
	all := w.all()
	if len(all) == 0 {
		return errors.New("nobody is left")
	}
	first := all[0]
	force := first.ledger.Roster()
	for _, id := range force.Members() {
		if w.running(id) == nil {
			errs = append(errs, fmt.Errorf("%s counts for ever", w.called(id)))
		}
	}
	for _, p := range all {
		name := w.called(p.id)
		if r := p.ledger.Roster(); !r.Equal(force) || p.ledger.Pending() || r.Has(p.id) == w.isReplica(p.machine.name) || !p.Syncer.Synced() {
			errs = append(errs, fmt.Errorf("%s, synced %v, is not settled in %v", name, p.Syncer.Synced(), r))
		}
		if !p.volume.Seen().Equal(first.volume.Seen()) {
			errs = append(errs, fmt.Errorf("%s has seen %v, %s %v", name, p.volume.Seen(), w.called(first.id), first.volume.Seen()))
		}
		isRunningReplica := func(id string) bool { return w.isReplica(w.named(id)) && w.running(id) != nil }
		if l := slices.DeleteFunc(slices.Clone(p.ledger.Knowledge().Learners), isRunningReplica); len(l) > 0 {
			errs = append(errs, fmt.Errorf("%s knows learners %v", name, l))
		}
		if p.volume.Digest() != first.volume.Digest() {
			errs = append(errs, fmt.Errorf("I4: digests of %s and %s differ", name, w.called(first.id)))
		}
		for key := range p.volume.ScanExpiring(time.Now().UnixMilli()) {
			errs = append(errs, fmt.Errorf("%s has %s, which has ended", name, key))
		}
		errs = append(errs, w.kept(p))
	}
	if w.merged != nil {
		errs = append(errs, w.merged.lost(w))
	}
	return errors.Join(errs...)
}

// uncollected returns an error that lists the nodes that still have tombstones.
func (w *world) uncollected() error {
	if w.areClocksSet {
		return nil // a tombstone stays until the clocks of all have passed it
	}
	var errs []error
	for _, p := range w.all() {
		if n := p.volume.TombstoneCount(); n > 0 {
			errs = append(errs, fmt.Errorf("I5: %s has %d tombstones: %+v", w.called(p.id), n, p.Collector.Stats()))
		}
	}
	return errors.Join(errs...)
}

// kept returns an error if p lacks an acknowledged write that at least one surviving disk had.
func (w *world) kept(p *process) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, made := range w.promises {
		held, err := p.volume.Memory.Lookup(made.key)
		collected := errors.Is(err, replication.ErrNotFound) && w.dropped[made.key].Compare(made.version) >= 0
		if made.lost() < len(made.holders) && !collected && held.Version.Compare(made.version) < 0 {
			return fmt.Errorf("I3: %s%s holds %v of %s, after %s at %v", p.machine.name, p.id[30:], held.Version, made.key, made.what, made.version)
		}
	}
	return nil
}

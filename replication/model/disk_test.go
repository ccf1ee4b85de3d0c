package model

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// disk is the durable state of a machine, including its node id.
type disk struct {
	id     string // of the node
	name   string // of the machine
	memory *storetest.Memory
	// aside is the archived data that turned out to be an old copy, or nil.
	aside *storetest.Memory
	// removed is the machine's data from before its node was removed. It is nil unless seats are
	// vacated.
	removed *storetest.Memory

	mu    sync.Mutex // guards the fields below
	state map[string][]byte
	// highest is the highest version that each key ever had here.
	highest map[string]version.Version
	origins map[uint64]bool   // of the processes that ran here
	floor   version.Timestamp // the highest timestamp that they issued

	// drops are the recently dropped tombstones, which a crash may bring back.
	drops []drop

	// world.mu guards the remaining fields. lost means that the data no longer counts, and noticed
	// is when the loss became detectable, or zero. whole means that the disk has all data of a
	// member. copied means that it is an old copy of the previous disk.
	lost, whole, copied bool
	noticed             time.Time
	next                *disk // the disk that replaced this one
	wasSynced           bool  // a member has been synced on this disk
}

// drop is a tombstone that was dropped.
type drop struct {
	record replication.Record
	at     time.Time
}

func newDisk(id, name string) *disk {
	return &disk{
		id: id, name: name, memory: new(storetest.Memory), state: make(map[string][]byte),
		highest: make(map[string]version.Version), origins: make(map[uint64]bool),
	}
}

// copy returns a copy of d.
func (d *disk) copy() *disk {
	c := newDisk(d.id, d.name)
	for key := range d.memory.Scan("") {
		c.memory.Apply([]replication.Record{must(d.memory.Get(key))})
	}
	if err := c.memory.Unite(d.memory.Seen()); err != nil {
		panic(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c.state, c.origins, c.floor, c.aside = maps.Clone(d.state), maps.Clone(d.origins), d.floor, d.aside
	return c
}

// begin registers a new process, and returns the highest timestamp that earlier ones issued on this
// disk.
func (d *disk) begin(origin uint64) version.Timestamp {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.origins[origin] = true
	return d.floor
}

// rosters returns the rosters that may be in force according to the disk.
func (d *disk) rosters() []roster.Roster {
	d.mu.Lock()
	defer d.mu.Unlock()
	return must(roster.Open(roster.Config{Self: d.id, Saved: d.state["roster"]})).Rosters()
}

// volume is the Store through which one process uses a disk. It discards the writes that are in
// progress when the process exits.
type volume struct {
	*storetest.Memory
	disk *disk
	w    *world

	mu         sync.Mutex // guards the fields below; taken before disk.mu and world.mu
	ended      bool
	unreadable map[string]bool
}

func (w *world) mount(d *disk) *volume {
	return &volume{Memory: d.memory, disk: d, w: w, unreadable: make(map[string]bool)}
}

func (v *volume) end() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ended = true
}

// Apply implements replication.Store.
func (v *volume) Apply(records []replication.Record) []replication.Outcome {
	return v.apply(records, func(r replication.Record) replication.Outcome { return v.Memory.Apply([]replication.Record{r})[0] })
}

// Adopt implements replication.Store.
func (v *volume) Adopt(r replication.Record) replication.Outcome {
	return v.apply([]replication.Record{r}, v.Memory.Adopt)[0]
}

func (v *volume) apply(records []replication.Record, take func(replication.Record) replication.Outcome) []replication.Outcome {
	v.w.given(records)
	time.Sleep(v.w.upTo(40 * time.Millisecond))
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ended {
		return slices.Repeat([]replication.Outcome{{Err: replication.ErrReadOnly}}, len(records))
	}
	outcomes := make([]replication.Outcome, len(records))
	for i, r := range records {
		before, _ := v.Memory.Lookup(r.Key)
		outcomes[i] = take(r)
		if outcomes[i].Err == nil {
			v.durable(r, outcomes[i].Current.Version != before.Version)
		}
	}
	return outcomes
}

// PromiseAll implements replication.Store.
func (v *volume) PromiseAll(requests []replication.PromiseRequest) []replication.Outcome {
	time.Sleep(v.w.upTo(40 * time.Millisecond))
	v.mu.Lock()
	defer v.mu.Unlock()
	outcomes := make([]replication.Outcome, len(requests))
	for i, f := range requests {
		switch o := &outcomes[i]; {
		case v.ended:
			o.Err = replication.ErrReadOnly
		case v.unreadable[f.Key]:
			o.Err = replication.ErrDamaged
		default:
			o.Current, o.Err = v.Promise(f.Key, f.Version)
			if o.Err == nil {
				v.w.recordAcceptor(v.disk, f.Version)
			}
		}
	}
	return outcomes
}

// durable records that r is durable, and checks that the key's version did not go back. current
// reports whether r became the key's current record.
func (v *volume) durable(r replication.Record, current bool) {
	d := v.disk
	d.mu.Lock()
	if d.origins[r.Version.Origin] && r.Version.Timestamp.Compare(d.floor) > 0 {
		d.floor = r.Version.Timestamp
	}
	highest := d.highest[r.Key]
	if r.Version.Compare(highest) > 0 {
		d.highest[r.Key] = r.Version
	}
	d.mu.Unlock()
	if current && r.Version.Compare(highest) < 0 {
		v.w.breaks("I1: node %s took %v of %s after it had %v", v.w.called(d.id), r.Version, r.Key, highest)
	}
	v.w.holds(d, r, current)
	if v.w.merged != nil {
		v.w.merged.look(v.w, r.Key)
	}
}

// Digest implements replication.Store, cheaper than Memory for few keys.
func (v *volume) Digest() uint64 {
	var digest uint64
	for key, held := range v.Scan("") {
		if !held.Deleted {
			digest ^= replication.DigestOf(key, held.Version)
		}
	}
	return digest
}

// Drop implements replication.Store. It is not durable for some time.
func (v *volume) Drop(key string, at version.Version) (bool, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ended {
		return false, replication.ErrReadOnly
	}
	dropped, err := v.Memory.Drop(key, at)
	if dropped {
		v.disk.mu.Lock()
		v.disk.drops = append(v.disk.drops, drop{replication.Record{Key: key, Version: at, Deleted: true}, time.Now()})
		v.disk.mu.Unlock()
		v.w.collects(key, at)
	}
	return dropped, err
}

// undrop restores some of the most recently dropped tombstones after a crash.
func (d *disk) undrop(some int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := len(d.drops) - 1; i >= 0 && some > 0 && time.Since(d.drops[i].at) < 5*time.Second; i-- {
		d.memory.Apply([]replication.Record{d.drops[i].record})
		some--
	}
	d.drops = nil
}

// Unite implements replication.Store.
func (v *volume) Unite(s *seen.Set) error {
	time.Sleep(v.w.upTo(20 * time.Millisecond))
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ended {
		return replication.ErrReadOnly
	}
	return v.Memory.Unite(s)
}

// Lookup implements replication.Store. The lock ensures that durable has recorded the result.
func (v *volume) Lookup(key string) (replication.Meta, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.Memory.Lookup(key)
}

// Get implements replication.Store.
func (v *volume) Get(key string) (replication.Record, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.unreadable[key] {
		return replication.Record{}, fmt.Errorf("%w: %s", replication.ErrDamaged, key)
	}
	return v.Memory.Get(key)
}

// Cached implements replication.Store. Only an update of a cached record can be offered, so programs with offers
// have a cache. It has misses, and none of the records while the network has no random faults.
func (v *volume) Cached(key string) (record replication.Record, cached bool, err error) {
	if !v.w.offers || !v.w.isFaulty() || v.w.draw(8) == 0 {
		return record, false, nil
	}
	record, err = v.Get(key)
	return record, true, err
}

// spoil makes the record of key unreadable, or readable again.
func (v *volume) spoil(key string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.unreadable[key] = !v.unreadable[key]
}

func (v *volume) mend() {
	v.mu.Lock()
	defer v.mu.Unlock()
	clear(v.unreadable)
}

// LoadState returns the value that was last saved under name.
func (v *volume) LoadState(name string) ([]byte, error) {
	v.disk.mu.Lock()
	defer v.disk.mu.Unlock()
	b, exists := v.disk.state[name]
	if !exists {
		return nil, fmt.Errorf("state %s: %w", name, fs.ErrNotExist)
	}
	return slices.Clone(b), nil
}

// RemoveState removes the value that was saved under name.
func (v *volume) RemoveState(name string) error {
	v.disk.mu.Lock()
	defer v.disk.mu.Unlock()
	delete(v.disk.state, name)
	return nil
}

// SaveState takes no time: it is called with locks held, which would stop fake time.
func (v *volume) SaveState(name string, b []byte) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ended {
		return replication.ErrReadOnly
	}
	v.disk.mu.Lock()
	defer v.disk.mu.Unlock()
	v.disk.state[name] = slices.Clone(b)
	return nil
}

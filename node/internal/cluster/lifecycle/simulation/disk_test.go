package simulation

import (
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
)

// hangReportDelay is how long a disk hangs before its store reports that.
const hangReportDelay = 5 * time.Second

// disk is the data directory of a machine. Every write to it is durable.
type disk struct {
	id      string
	records storetest.Memory

	mu         sync.Mutex // guards the fields below
	state      map[string][]byte
	fault      replication.Disk
	faultSince time.Time
}

func newDisk(id string) *disk { return &disk{id: id, state: make(map[string][]byte)} }

// archive returns an empty disk with the given id and the state that keep names.
func (d *disk) archive(id string, keep []string) *disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := newDisk(id)
	maps.Copy(next.state, d.state)
	maps.DeleteFunc(next.state, func(name string, _ []byte) bool { return !slices.Contains(keep, name) })
	return next
}

// setFault makes the disk full, failed or hung. An empty fault repairs it.
func (d *disk) setFault(fault replication.Disk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault = fault
	d.faultSince = time.Now()
}

func (d *disk) currentFault() (fault replication.Disk, age time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fault, time.Since(d.faultSince)
}

// volume is one process's access to a disk. It implements replication.Store, replication.State and
// membership.Storage. As on a real node, a full disk still stores tombstones and state.
type volume struct {
	*storetest.Memory
	disk *disk
	p    *process
}

// awaitWrite blocks while the disk hangs, and returns the error of a write.
func (v volume) awaitWrite(isTombstone bool) error {
	for v.p.life.Err() == nil {
		fault, _ := v.disk.currentFault()
		if fault != replication.DiskHangs {
			return faultError(fault, isTombstone)
		}
		time.Sleep(tick)
	}
	return fs.ErrClosed
}

func faultError(fault replication.Disk, usesReserve bool) error {
	switch {
	case fault == replication.DiskFull && !usesReserve:
		return replication.ErrDiskFull
	case fault == replication.DiskFailed:
		return replication.ErrReadOnly
	case fault == replication.DiskHangs:
		return replication.ErrDiskHangs
	}
	return nil
}

func (v volume) Writable() error {
	fault, age := v.disk.currentFault()
	if fault == replication.DiskHangs && age < hangReportDelay {
		return nil
	}
	return faultError(fault, false)
}

func (v volume) Apply(records []replication.Record) []replication.Outcome {
	outcomes := make([]replication.Outcome, len(records))
	for i, r := range records {
		if outcomes[i].Err = v.awaitWrite(r.Deleted); outcomes[i].Err == nil {
			outcomes[i] = v.Memory.Apply(records[i : i+1])[0]
		}
	}
	return outcomes
}

func (v volume) PromiseAll(requests []replication.PromiseRequest) []replication.Outcome {
	if err := v.awaitWrite(true); err != nil {
		return slices.Repeat([]replication.Outcome{{Err: err}}, len(requests))
	}
	return v.Memory.PromiseAll(requests)
}

func (v volume) Unite(set *seen.Set) error {
	if err := v.awaitWrite(true); err != nil {
		return err
	}
	return v.Memory.Unite(set)
}

func (v volume) LoadState(name string) ([]byte, error) {
	v.disk.mu.Lock()
	defer v.disk.mu.Unlock()
	if value, isSaved := v.disk.state[name]; isSaved {
		return value, nil
	}
	return nil, fs.ErrNotExist
}

// SaveState fails on a hung disk instead of blocking. Its callers hold mutexes, and simulated time does
// not advance while a goroutine waits for one.
func (v volume) SaveState(name string, value []byte) error {
	if v.p.life.Err() != nil {
		return fs.ErrClosed
	}
	v.disk.mu.Lock()
	defer v.disk.mu.Unlock()
	if err := faultError(v.disk.fault, true); err != nil {
		return err
	}
	v.disk.state[name] = slices.Clone(value)
	if name == "roster" || name == "synced" {
		v.p.w.reportStep(v.p.machine)
	}
	return nil
}

func (v volume) RemoveState(name string) error {
	v.disk.mu.Lock()
	defer v.disk.mu.Unlock()
	delete(v.disk.state, name)
	return nil
}

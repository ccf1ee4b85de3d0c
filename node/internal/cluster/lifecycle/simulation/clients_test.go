package simulation

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// A client pauses for up to thinkTime between two requests. If nothing has happened for busyTime, it skips
// most of them, which saves CPU time.
const (
	thinkTime = 200 * time.Millisecond
	busyTime  = 1500 * time.Millisecond
)

// register is the history of one key. Its only writer puts a value, may delete it, and may put another
// one. The number of such a write, counted from 1, is also its value.
type register struct {
	key                   string
	started, acknowledged int
}

const deleteNumber = 2

// allows reports whether a read may return the write with the given number, or "not found" for 0.
// acknowledged is the last write that was acknowledged before the read started.
func (r register) allows(number, acknowledged int) bool {
	if number == 0 {
		return acknowledged == 0 || acknowledged <= deleteNumber && r.started >= deleteNumber
	}
	return number >= acknowledged
}

// head is a value that a client has proposed as the head of a database.
type head struct {
	parent *head
	depth  int
}

func (h *head) descendsFrom(ancestor *head) bool {
	for h.depth > ancestor.depth {
		h = h.parent
	}
	return h == ancestor
}

// clients sends requests at the default level, and checks the responses.
type clients struct {
	w *world

	mu        sync.Mutex // guards the fields below
	registers []*register
	heads     []*head // by value; the first is the missing head
	tip       *head   // the deepest acknowledged head
	writtenAt time.Time
	// acknowledged has the highest acknowledged version of each key.
	acknowledged map[string]version.Version
}

func newClients(w *world) *clients {
	root := new(head)
	return &clients{w: w, heads: []*head{root}, tip: root, acknowledged: make(map[string]version.Version)}
}

// start runs the clients until the program ends. Each request goes to a random node.
func (c *clients) start() {
	repeat := func(request func(p *process)) {
		c.w.running.Go(func() {
			for sleep.For(c.w.life, time.Millisecond+rand.N(thinkTime)) == nil {
				isBusy := time.Since(*c.w.eventAt.Load()) < busyTime
				isStray := func(p *process) bool { return c.w.isStray(p.View().Cluster) }
				if all := slices.DeleteFunc(c.w.processes(), isStray); len(all) > 0 && (isBusy || rand.N(10) == 0) {
					request(all[rand.N(len(all))])
				}
			}
		})
	}
	c.newRegister() // for the first reads
	for range 2 {
		var r *register
		repeat(func(p *process) {
			if r == nil || r.started > deleteNumber || rand.N(2) == 0 {
				r = c.newRegister()
			}
			_ = c.write(p, r) // faults may fail any request
		})
		repeat(func(p *process) { _ = c.read(p, c.recentRegister()) })
		series := make(map[*process]*replication.Series)
		repeat(func(p *process) {
			if series[p] == nil {
				series[p] = new(replication.Series)
			}
			_ = c.updateHead(p, series[p])
		})
	}
}

func (c *clients) newRegister() *register {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &register{key: fmt.Sprint("k", len(c.registers))}
	c.registers = append(c.registers, r)
	return r
}

// recentRegister prefers new keys, which repairs have not copied to all nodes yet.
func (c *clients) recentRegister() *register {
	c.mu.Lock()
	defer c.mu.Unlock()
	age := int(rand.ExpFloat64() * 8)
	return c.registers[max(0, len(c.registers)-1-age)]
}

// write sends the next write of r.
func (c *clients) write(p *process, r *register) (err error) {
	c.mu.Lock()
	r.started++
	number := r.started
	c.mu.Unlock()
	var receipt replication.Receipt
	if number == deleteNumber {
		receipt, err = p.Replication.Delete(p.life, r.key, replication.LevelDefault)
	} else {
		receipt, err = p.Replication.Put(p.life, r.key, []byte(strconv.Itoa(number)), "", replication.LevelDefault)
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	r.acknowledged = number
	c.acknowledge(p, r.key, receipt.Version)
	if number != deleteNumber { // full disks accept deletes
		c.writtenAt = time.Now()
	}
	return nil
}

// acknowledge records an acknowledged write. The caller holds c.mu.
func (c *clients) acknowledge(p *process, key string, v version.Version) {
	c.w.cluster.CompareAndSwap(nil, p.View().Cluster)
	if c.w.isStray(p.View().Cluster) {
		c.w.fail("second cluster: %s has acknowledged a write", p.machine.name)
	}
	if v.Compare(c.acknowledged[key]) > 0 {
		c.acknowledged[key] = v
	}
}

func (c *clients) acknowledgedWrites() map[string]version.Version {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.acknowledged)
}

// read reads the key of r, and fails the program if the response is stale.
func (c *clients) read(p *process, r *register) error {
	c.mu.Lock()
	acknowledged := r.acknowledged
	c.mu.Unlock()
	record, _, err := p.Replication.Get(p.life, r.key, replication.LevelDefault)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return err
	}
	number, _ := strconv.Atoi(string(record.Value)) // 0 without a value
	c.mu.Lock()
	defer c.mu.Unlock()
	if !r.allows(number, acknowledged) {
		c.w.fail("stale read: %s returns write %d of %s, although write %d was acknowledged",
			p.machine.name, number, r.key, acknowledged)
	}
	return nil
}

// updateHead appends to the chain of heads, and fails the program if the chain forks.
func (c *clients) updateHead(p *process, series *replication.Series) error {
	var proposed *head
	const key = replication.HeadPrefix + "1"
	receipt, err := p.Replication.UpdateHead(p.life, key, series,
		func(current replication.Record) (replication.Record, bool) {
			number, _ := strconv.Atoi(string(current.Value)) // 0 without a value
			c.mu.Lock()
			defer c.mu.Unlock()
			proposed = &head{parent: c.heads[number], depth: c.heads[number].depth + 1}
			c.heads = append(c.heads, proposed)
			return replication.Record{Value: []byte(strconv.Itoa(len(c.heads) - 1))}, true
		})
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acknowledge(p, key, receipt.Version)
	if proposed.descendsFrom(c.tip) {
		c.tip = proposed
	} else if !c.tip.descendsFrom(proposed) {
		c.w.fail("forked heads: %s commits a head at depth %d beside one at depth %d",
			p.machine.name, proposed.depth, c.tip.depth)
	}
	return nil
}

// probe returns nil if p serves each kind of request.
func (c *clients) probe(p *process) error {
	r := c.newRegister()
	return errors.Join(c.write(p, r), c.read(p, r), c.updateHead(p, new(replication.Series)))
}

// readAll reads every key through p.
func (c *clients) readAll(p *process) {
	c.mu.Lock()
	registers := c.registers
	c.mu.Unlock()
	var reads sync.WaitGroup
	for _, r := range registers {
		reads.Go(func() {
			if err := c.read(p, r); err != nil {
				c.w.fail("the healthy cluster cannot read %s: %v", r.key, err)
			}
		})
	}
	reads.Wait()
}

func (c *clients) lastWrite() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.writtenAt
}

package engine_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/replication"
)

const (
	// Every writing transaction appends its id to logKey, so the checker need not search for their order.
	logKey       = "9/log"
	dataPrefix   = "9/k"
	dataKeys     = 8
	pagedType    = "application/vnd.snakes.paged; redis=hash"
	pagesPerTree = 2
)

// step is one command of a transaction.
type step struct{ verb, key, other string }

var (
	readVerbs  = append(slices.Repeat([]string{"get"}, 30), "count", "list")
	writeVerbs = append(slices.Repeat([]string{"get", "get", "set", "set", "page", "page", "delete", "rename", "touch", "touch"}, 8),
		"count", "list", "flush", "abort")
	errAborted = errors.New("aborted by the client")
)

// operation is a transaction as its client sees it.
type operation struct {
	id         string
	steps      []step
	isReadOnly bool
	start, end uint64
	results    []string
	err        error
}

// page is modified in place, like the pages of a collection.
type page struct{ text string }

func (p *page) Encode() []byte { return []byte(p.text) }
func (p *page) Size() int64    { return int64(len(p.text)) }

func loadPage(tx *engine.Tx, key, tree string, n uint64) *page {
	decode := func(b []byte) (collection.Page, error) { return &page{string(b)}, nil }
	return tx.Pages(key).Load(tree, n, decode).(*page)
}

func text(s string) engine.Value { return engine.Value{Exists: true, Bytes: []byte(s)} }

func treeOf(v *engine.Value) string { return collection.TreeOf(v.ContentType, v.Bytes) }

// execute runs the step in the database.
func (s step) execute(tx *engine.Tx, id string) (result string) {
	switch s.verb {
	case "get":
		v := tx.Get(s.key)
		if treeOf(v) == "" {
			return string(v.Bytes)
		}
		for n := range uint64(pagesPerTree) {
			result += loadPage(tx, s.key, treeOf(v), n).text
		}
	case "set":
		tx.Put(s.key, text(id))
	case "touch":
		tx.Put(s.key, *tx.Get(s.key))
	case "page":
		tree := treeOf(tx.Get(s.key))
		isNew := tree == ""
		if isNew {
			tree = tx.Pages(s.key).NewTree()
		}
		for n := range uint64(pagesPerTree) {
			p := new(page)
			if !isNew {
				p = loadPage(tx, s.key, tree, n)
			}
			p.text = "p" + id
			tx.Pages(s.key).Store(tree, n, p)
		}
		tx.Put(s.key, engine.Value{Exists: true, ContentType: pagedType, Bytes: []byte(tree + "\n")})
	case "delete":
		tx.Delete(s.key)
	case "rename":
		if tx.Get(s.key).Exists {
			tx.Rename(s.key, s.other)
		}
	case "count":
		return fmt.Sprint(tx.Len() - 1) // without the log
	case "list":
		for _, e := range tx.List(replication.Span{Prefix: dataPrefix, Limit: 100}).Keys {
			result += e.Key
		}
	case "flush":
		log := *tx.Get(logKey)
		tx.Flush()
		tx.Put(logKey, log)
	case "abort":
		tx.Abort(errAborted)
	}
	return result
}

// replay runs the operation on a plain map, and returns the correct results.
func (o *operation) replay(state map[string]string) []string {
	results := make([]string, len(o.steps))
	for i, s := range o.steps {
		switch s.verb {
		case "get":
			results[i] = state[s.key]
		case "set":
			state[s.key] = o.id
		case "page":
			state[s.key] = strings.Repeat("p"+o.id, pagesPerTree)
		case "delete":
			delete(state, s.key)
		case "rename":
			if v, found := state[s.key]; found {
				delete(state, s.key)
				state[s.other] = v
			}
		case "count":
			results[i] = fmt.Sprint(len(state))
		case "list":
			results[i] = strings.Join(slices.Sorted(maps.Keys(state)), "")
		case "flush":
			clear(state)
		}
	}
	return results
}

// perform runs an operation on a node, which may forward it.
func (w *world) perform(p *process, o *operation) {
	o.start = w.serial.Add(1)
	o.id = fmt.Sprint(o.start)
	o.results, o.err = w.doPortable(p, o.isReadOnly, func(tx *engine.Tx) (results []string) {
		for _, s := range o.steps {
			results = append(results, s.execute(tx, o.id))
		}
		if !o.isReadOnly {
			tx.Put(logKey, text(string(tx.Get(logKey).Bytes)+" "+o.id))
		}
		return results
	})
	o.end = w.serial.Add(1)
	if isUnknown(o.err) {
		o.end = math.MaxUint64
	}
}

// runTransactions checks random transactions with pages, flushes and rollbacks.
func runTransactions(w *world) {
	checkTransactions(w, func(transact transactFunc) {
		client := func() { transact(w.pick()) }
		w.underFaults(client, client, client, client, client)
	})
}

// transactFunc runs a random transaction on a node, and returns its error.
type transactFunc func(*process) error

// checkTransactions checks the history of the transactions that runClients performs.
func checkTransactions(w *world, runClients func(transactFunc)) {
	w.create()
	var history []*operation
	var log string
	readAll := func() error {
		o := new(operation)
		for i := range dataKeys {
			o.steps = append(o.steps, step{verb: "get", key: fmt.Sprint(dataPrefix, i)})
		}
		history = append(history, o)
		if w.perform(w.pick(), o); o.err != nil {
			return o.err
		}
		return w.do(false, func(_ *process, tx *engine.Tx) error {
			log = string(tx.Get(logKey).Bytes)
			return nil
		})
	}
	w.await(stuck, readAll)
	anyKey := func() string { return fmt.Sprint(dataPrefix, w.draw(dataKeys)) }
	runClients(func(p *process) error {
		o := &operation{isReadOnly: w.draw(2) == 0}
		if w.isReader != nil {
			o.isReadOnly = w.isReader(p)
		}
		verbs := writeVerbs
		if o.isReadOnly {
			verbs = readVerbs
		}
		for range 2 + w.draw(5) {
			o.steps = append(o.steps, step{verbs[w.draw(len(verbs))], anyKey(), anyKey()})
		}
		w.perform(p, o)
		w.locked(func() { history = append(history, o) })
		return o.err
	})
	if !w.await(stuck, readAll) {
		return
	}
	final, err := checkOrder(history, strings.Fields(log))
	if err != nil {
		w.report(notSerializable, "%v", err)
		return
	}
	records := 1 + len(final)
	for _, v := range final {
		records += strings.Count(v, "p")
	}
	w.awaitRecords(records)
}

// checkOrder verifies that the order of the writes in the log explains all results and respects real time. It
// returns the final state.
func checkOrder(history []*operation, log []string) (map[string]string, error) {
	// A position is the index of the state after a write, or of the state that a read has seen.
	positions := make(map[*operation]int)
	states := []map[string]string{{}}
	for _, id := range log {
		o := history[slices.IndexFunc(history, func(o *operation) bool { return o.id == id })]
		state := maps.Clone(states[len(states)-1])
		switch want := o.replay(state); {
		case positions[o] != 0:
			return nil, fmt.Errorf("%+v took effect twice", *o)
		case o.err != nil && !isUnknown(o.err):
			return nil, fmt.Errorf("%+v took effect in spite of: %w", *o, o.err)
		case o.err == nil && !slices.Equal(o.results, want):
			return nil, fmt.Errorf("%+v should have returned %q", *o, want)
		}
		positions[o] = len(states)
		states = append(states, state)
	}
	slices.SortFunc(history, func(a, b *operation) int { return int(a.start) - int(b.start) })
	for i, o := range history {
		earliest := 0
		for _, before := range history[:i] {
			if before.end < o.start {
				earliest = max(earliest, positions[before])
			}
		}
		switch {
		case o.err != nil && positions[o] == 0:
		case o.isReadOnly:
			fits := func(state map[string]string) bool { return slices.Equal(o.replay(state), o.results) }
			offset := slices.IndexFunc(states[earliest:], fits)
			if offset < 0 {
				return nil, fmt.Errorf("%+v fits no state since %v", *o, states[earliest])
			}
			positions[o] = earliest + offset
		case positions[o] <= earliest:
			return nil, fmt.Errorf("%+v is lost, or precedes an operation that had finished before it", *o)
		}
	}
	return states[len(states)-1], nil
}

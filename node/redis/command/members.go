package command

import (
	"bytes"
	"slices"
	"time"
	"unsafe"

	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/redis/resp"
)

// member is a field of a hash, a member of a set or sorted set, or an element of a list.
type member = collection.Member

// linearSearches is how many lookups scan a collection before it gets an index, which costs about as much.
const linearSearches = 16

// members is a decoded collection. All commands of a task share it and modify it in place, so that the
// record is decoded and encoded only once. A missing key has no members.
//
// Except in a list, the members are ordered by [collection.Compare]. In a hash or set, the score is a
// sequence number, which keeps them in insertion order.
type members struct {
	entry *Entry // of the running command
	kind  collection.Type
	list  []member
	// backing is the array that held list when it last needed space at its front, or nil.
	backing []member

	size     int64              // of the JSON; 0 until it is needed
	scores   map[string]float64 // by name; nil until there have been enough lookups
	searches int
}

// collectionFunc executes a command on a collection.
type collectionFunc func(c *members, args [][]byte) resp.Reply

// on returns the handler of a command for collections of the given type.
func on(kind collection.Type, apply collectionFunc) ApplyFunc {
	return func(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
		if entry.Exists && entry.Type != kind {
			return wrongType(apply(&members{entry: new(Entry), kind: kind}, args))
		}
		c, problem := entry.decode(kind)
		if c == nil {
			return problem
		}
		return apply(c, args)
	}
}

// decode returns the members of an entry that is missing or has the given type. It returns nil and an error
// reply if the value is not valid JSON for that type.
func (e *Entry) decode(kind collection.Type) (*members, resp.Reply) {
	switch {
	case !e.Exists:
		return &members{entry: e, kind: kind}, resp.Reply{}
	case e.members == nil:
		list, err := collection.Decode(kind, e.Value)
		if err != nil {
			return nil, resp.Errorf("WRONGTYPE the key holds %v. Replace or delete the key.", err)
		}
		if kind != collection.SortedSet {
			for i := range list {
				list[i].Score = float64(i)
			}
		}
		e.members = &members{kind: kind, list: list}
	}
	e.members.entry = e
	return e.members, resp.Reply{}
}

// DecodedSize returns the approximate memory that commands need to decode a collection.
func (e *Entry) DecodedSize() int64 {
	return int64(len(e.Value)) + int64(collection.MaxMembers(e.Value))*int64(unsafe.Sizeof(member{}))
}

// Encode updates Value after commands have changed a collection.
func (e *Entry) Encode() {
	if e.members != nil && e.Value == nil {
		e.Value = collection.Encode(e.Type, e.members.list)
	}
}

// Size returns the approximate length that Value has after Encode.
func (e *Entry) Size() int64 {
	if e.members != nil && e.Value == nil {
		e.members.grow(0)
		return e.members.size
	}
	return int64(len(e.Value))
}

// Clone returns a copy of the entry that commands can change without affecting the original.
func (e *Entry) Clone() Entry {
	clone := *e
	if c := e.members; c != nil {
		clone.members = &members{kind: c.kind, list: slices.Clone(c.list), size: c.size}
	}
	return clone
}

// commit records that the members have changed. Removing the last member deletes the key.
func (c *members) commit() {
	e := c.entry
	if len(c.list) == 0 {
		e.remove()
		return
	}
	e.set(nil, e.ExpiresAt)
	e.Type = c.kind
	e.ContentType = c.kind.ContentType()
	e.members = c
}

// grow accounts for a change in the size of the JSON. It returns an error reply and false if the
// collection would grow beyond the maximum value size.
func (c *members) grow(delta int64) (resp.Reply, bool) {
	if c.size == 0 {
		c.size = 1 + collection.Size(c.kind, c.list...)
	}
	if limit := c.entry.MaxValue; limit > 0 && delta > 0 && c.size+delta > limit {
		return resp.Errorf("%s the %s would exceed the maximum value size of %d bytes and was not changed; "+
			"remove members or raise --max-value", CodeTooLarge, c.kind, limit), false
	}
	c.size += delta
	return resp.Reply{}, true
}

// find returns the position of the member with the given name, or -1. It is not for lists.
func (c *members) find(name []byte) int {
	if c.searches++; c.scores == nil && min(c.searches, len(c.list)) <= linearSearches {
		return c.search(name)
	}
	if c.scores == nil {
		c.scores = make(map[string]float64, len(c.list))
		c.index(c.list)
	}
	score, found := c.scores[string(name)]
	if !found {
		return -1
	}
	i, _ := slices.BinarySearchFunc(c.list, member{Name: name, Score: score}, collection.Compare)
	return i
}

// search returns the position of the first member with the given name, or -1.
func (c *members) search(name []byte) int {
	for i := range c.list {
		if bytes.Equal(c.list[i].Name, name) {
			return i
		}
	}
	return -1
}

func (c *members) index(added []member) {
	if c.scores != nil {
		for _, m := range added {
			c.scores[string(m.Name)] = m.Score
		}
	}
}

// put adds members, or replaces those with the same names. It takes ownership of batch. If the result would
// be too large, it changes nothing and returns an error reply and false. It is not for lists.
func (c *members) put(batch ...member) (resp.Reply, bool) {
	if len(batch) == 0 {
		return resp.Reply{}, true
	}
	batch = collection.Deduplicate(batch)
	delta := collection.Size(c.kind, batch...)
	sequence := 0.0
	if len(c.list) > 0 {
		sequence = c.list[len(c.list)-1].Score
	}
	var replaced []int
	for i := range batch {
		at := c.find(batch[i].Name)
		if at >= 0 {
			replaced = append(replaced, at)
			delta -= collection.Size(c.kind, c.list[at])
		}
		switch {
		case c.kind == collection.SortedSet:
		case at >= 0:
			batch[i].Score = c.list[at].Score
		default:
			sequence++
			batch[i].Score = sequence
		}
	}
	if problem, ok := c.grow(delta); !ok {
		return problem, false
	}
	slices.SortFunc(batch, collection.Compare)
	slices.Sort(replaced)
	if c.kind == collection.SortedSet {
		c.deleteAt(replaced)
		c.merge(batch)
	} else { // the replaced members keep their positions, and sort before the new ones
		for i, at := range replaced {
			c.list[at] = batch[i]
		}
		c.list = append(c.list, batch[len(replaced):]...)
	}
	c.index(batch)
	c.commit()
	return resp.Reply{}, true
}

// merge inserts sorted members into a sorted set, moving each existing member at most once.
func (c *members) merge(added []member) {
	if len(added) == 1 {
		at, _ := slices.BinarySearchFunc(c.list, added[0], collection.Compare)
		c.insertAt(at, added[0])
		return
	}
	end := len(c.list)
	list := append(c.list, added...)
	for i, m := range slices.Backward(added) {
		at, _ := slices.BinarySearchFunc(list[:end], m, collection.Compare)
		copy(list[at+i+1:], list[at:end])
		list[at+i] = m
		end = at
	}
	c.list = list
}

// removeAt removes the members at the given positions, which may repeat, and returns their number.
func (c *members) removeAt(positions []int) int {
	if len(positions) == 0 {
		return 0
	}
	slices.Sort(positions)
	positions = slices.Compact(positions)
	for _, at := range positions {
		c.forget(c.list[at : at+1])
	}
	c.deleteAt(positions)
	c.commit()
	return len(positions)
}

// removeRange removes list[from:to].
func (c *members) removeRange(from, to int) {
	if from == to {
		return
	}
	c.forget(c.list[from:to])
	c.deleteRange(from, to)
	c.commit()
}

// forget updates the size and the index for members that are about to be removed.
func (c *members) forget(removed []member) {
	if c.size != 0 {
		c.size -= collection.Size(c.kind, removed...)
	}
	for i := range removed {
		delete(c.scores, string(removed[i].Name))
	}
}

// pop removes up to count members from the start or the end, and returns them in the order of removal.
func (c *members) pop(count int64, end side) []member {
	from := 0
	to := int(min(count, int64(len(c.list))))
	if end == right {
		from = len(c.list) - to
		to = len(c.list)
	}
	popped := slices.Clone(c.list[from:to])
	if end == right {
		slices.Reverse(popped)
	}
	c.removeRange(from, to)
	return popped
}

// span resolves an inclusive range of positions, which may count from the end, to the bounds of a slice.
func (c *members) span(first, last int64) (from, to int) {
	length := int64(len(c.list))
	if first < 0 {
		first = max(first+length, 0)
	}
	if last < 0 {
		last += length
	}
	if last = min(last, length-1); first > last {
		return 0, 0
	}
	return int(first), int(last) + 1
}

package collection

import (
	"bytes"
	"encoding/binary"
	"iter"
)

// This file stores the consumer groups of a stream. They share a second tree, whose pages are numbered
// together with those of the entries. Its members are ordered by name, in these sections:
//
//	name                                           value
//	0, group name                                  group number, last ID, entries read + 1
//	group number, "c", consumer name               consumer number, seen time, active time + 1
//	group number, "o", consumer number, entry ID   (empty)
//	group number, "p", entry ID                    consumer number, consumer name, delivery time, deliveries
//
// The tree counts its members, so the size of a section follows from two searches.

const (
	consumerTag = 'c'
	ownerTag    = 'o'
	pendingTag  = 'p'

	idBytes = 16
)

// Unknown is the value of Group.Read if it cannot be determined, and of Consumer.Active before the first delivery.
const Unknown = -1

// Group is a consumer group. Its fields are a copy, which Save stores.
type Group struct {
	Name []byte
	// LastID is the ID of the last entry that was delivered.
	LastID ID
	// Read is the number of entries that had been added up to LastID, or Unknown.
	Read int64

	stream *Paged
	number uint64
}

// Consumer is a consumer of a group. Its fields are a copy, which Group.SaveConsumer stores.
type Consumer struct {
	Name []byte
	// Seen is the time of the last command, and Active that of the last delivery or Unknown. Like all times of
	// a group, they are milliseconds of cluster time.
	Seen, Active int64

	number uint64
}

// Pending is an entry that has been delivered and not acknowledged. The stream may have lost the entry since.
type Pending struct {
	ID       ID
	Consumer []byte
	// Time is that of the last delivery.
	Time, Deliveries int64

	owner uint64 // the number of the consumer
}

// section is the prefix of a run of names in the tree of groups. Its capacity equals its length.
type section []byte

var groupSection = section{0}

func (s section) with(rest []byte) []byte { return append(s, rest...) }

func (g *Group) section(rest ...byte) section {
	s := append(binary.AppendUvarint(make([]byte, 0, 8), g.number), rest...)
	return s[:len(s):len(s)]
}

// pendingSection returns the section of the pending entries of a consumer, or of the whole group if c is nil.
func (g *Group) pendingSection(c *Consumer) section {
	if c == nil {
		return g.section(pendingTag)
	}
	return g.ownerSection(c.number)
}

func (g *Group) ownerSection(consumer uint64) section {
	return g.section(binary.AppendUvarint([]byte{ownerTag}, consumer)...)
}

// span returns the positions of the members of a section, from the one with the suffix start on.
func (t *tree) span(s section, start []byte) (from, to int) {
	first := s.with(start)
	from, _, _ = t.descend(func(m Member) bool { return bytes.Compare(m.Name, first) >= 0 })
	to, _, _ = t.descend(func(m Member) bool { return bytes.Compare(m.Name[:min(len(m.Name), len(s))], s) > 0 })
	return from, max(from, to)
}

func (t *tree) sectionLen(s section) int {
	from, to := t.span(s, nil)
	return to - from
}

// each iterates over the members that span selects, and decodes them.
func each[T any](t *tree, s section, start []byte, decode func(Member) T) iter.Seq[T] {
	return func(yield func(T) bool) {
		if t != nil {
			from, to := t.span(s, start)
			t.walk(from, to, false, func(_ int, m Member) bool { return yield(decode(m)) })
		}
	}
}

func (t *tree) set(name, value []byte) {
	m := Member{Name: name, Value: value}
	if at, _, found := t.find(m); found {
		t.replace(at, m)
	} else {
		t.insert(at, m)
	}
}

// delete removes a member that must exist.
func (t *tree) delete(name []byte) {
	at, _, found := t.find(Member{Name: name})
	if !found {
		panic(inconsistent("a record of a consumer group is missing"))
	}
	t.remove(at, at+1)
}

func (p *Paged) newGroupTree() *tree { return &tree{pager: p.pager, order: byScore, root: new(node)} }

// GroupCount returns the number of consumer groups.
func (p *Paged) GroupCount() int {
	if p.groups == nil {
		return 0
	}
	return p.groups.sectionLen(groupSection)
}

// Groups iterates over the consumer groups in the order of their names. They must not change meanwhile.
func (p *Paged) Groups() iter.Seq[*Group] { return each(p.groups, groupSection, nil, p.decodeGroup) }

// Group returns the consumer group with the given name, or nil.
func (p *Paged) Group(name []byte) *Group {
	if p.groups == nil {
		return nil
	}
	if _, m, found := p.groups.find(Member{Name: groupSection.with(name)}); found {
		return p.decodeGroup(m)
	}
	return nil
}

func (p *Paged) decodeGroup(m Member) *Group {
	r := reader{data: m.Value}
	g := &Group{Name: m.Name[len(groupSection):], stream: p, number: r.number()}
	g.LastID = ID{r.number(), r.number()}
	g.Read = int64(r.number()) - 1
	return g
}

// CreateGroup adds a consumer group, which must not exist.
func (p *Paged) CreateGroup(name []byte, last ID, read int64) *Group {
	if p.groups == nil {
		p.groups = p.newGroupTree()
	}
	p.lastNumber++
	g := &Group{Name: name, LastID: last, Read: read, stream: p, number: p.lastNumber}
	g.Save()
	return g
}

// Save stores LastID and Read.
func (g *Group) Save() {
	value := appendNumbers(nil, g.number, g.LastID.Time, g.LastID.Sequence, uint64(g.Read+1))
	g.stream.groups.set(groupSection.with(g.Name), value)
}

// Destroy removes the group with its consumers and pending entries.
func (g *Group) Destroy() {
	p := g.stream
	if from, to := p.groups.span(g.section(), nil); from < to {
		p.groups.remove(from, to)
	}
	p.groups.delete(groupSection.with(g.Name))
	if p.groups.root.count == 0 {
		p.groups = nil
		p.lastNumber = 0
	}
}

// ConsumerCount returns the number of consumers.
func (g *Group) ConsumerCount() int { return g.stream.groups.sectionLen(g.section(consumerTag)) }

// Consumers iterates over the consumers in the order of their names. The group must not change meanwhile.
func (g *Group) Consumers() iter.Seq[*Consumer] {
	return each(g.stream.groups, g.section(consumerTag), nil, decodeConsumer)
}

// Consumer returns the consumer with the given name, or nil.
func (g *Group) Consumer(name []byte) *Consumer {
	if _, m, found := g.stream.groups.find(Member{Name: g.section(consumerTag).with(name)}); found {
		return decodeConsumer(m)
	}
	return nil
}

// splitName returns the parts of a name in the tree of groups. The tag of a group's own record is 0.
func splitName(name []byte) (group uint64, tag byte, rest []byte) {
	r := reader{data: name}
	if group = r.number(); group == 0 || len(r.data) == 0 {
		return 0, 0, r.data
	}
	return group, r.data[0], r.data[1:]
}

func decodeConsumer(m Member) *Consumer {
	_, _, name := splitName(m.Name)
	r := reader{data: m.Value}
	return &Consumer{Name: name, number: r.number(), Seen: int64(r.number()), Active: int64(r.number()) - 1}
}

// CreateConsumer adds a consumer, which must not exist.
func (g *Group) CreateConsumer(name []byte, now int64) *Consumer {
	g.stream.lastNumber++
	c := &Consumer{Name: name, Seen: now, Active: Unknown, number: g.stream.lastNumber}
	g.SaveConsumer(c)
	return c
}

// SaveConsumer stores Seen and Active.
func (g *Group) SaveConsumer(c *Consumer) {
	value := appendNumbers(nil, c.number, uint64(c.Seen), uint64(c.Active+1))
	g.stream.groups.set(g.section(consumerTag).with(c.Name), value)
}

// DeleteConsumer removes a consumer with its pending entries, and returns their number.
func (g *Group) DeleteConsumer(c *Consumer) int {
	t := g.stream.groups
	from, to := t.span(g.ownerSection(c.number), nil)
	if from < to {
		pending := g.section(pendingTag)
		for at := from; at < to; at++ { // the pending entries come later in the tree, so these positions stay
			leaf, start := t.leafAt(at)
			t.delete(pending.with(trailingID(leaf.member(at - start)).Name()))
		}
		t.remove(from, to)
	}
	t.delete(g.section(consumerTag).with(c.Name))
	return to - from
}

func trailingID(m Member) ID { return Member{Name: m.Name[len(m.Name)-idBytes:]}.ID() }

func decodePending(m Member) Pending {
	r := reader{data: m.Value}
	return Pending{
		ID: trailingID(m), owner: r.number(), Consumer: r.bytes(),
		Time: int64(r.number()), Deliveries: int64(r.number()),
	}
}

// PendingCount returns the number of pending entries of a consumer, or of the whole group if c is nil.
func (g *Group) PendingCount(c *Consumer) int { return g.stream.groups.sectionLen(g.pendingSection(c)) }

// PendingBounds returns the lowest and the highest pending ID. The group must have pending entries.
func (g *Group) PendingBounds() (first, last ID) {
	t := g.stream.groups
	idAt := func(at int) ID {
		leaf, start := t.leafAt(at)
		return trailingID(leaf.member(at - start))
	}
	from, to := t.span(g.section(pendingTag), nil)
	return idAt(from), idAt(to - 1)
}

// PendingFrom iterates over the pending entries of a consumer, or of the whole group if c is nil, from an ID
// on. The group must not change meanwhile.
func (g *Group) PendingFrom(c *Consumer, start ID) iter.Seq[Pending] {
	return each(g.stream.groups, g.pendingSection(c), start.Name(), func(m Member) Pending {
		if c == nil {
			return decodePending(m)
		}
		entry, found := g.Pending(trailingID(m))
		if !found {
			panic(inconsistent("a consumer has an entry that is not pending in its group"))
		}
		return entry
	})
}

// Pending returns the pending entry with the given ID.
func (g *Group) Pending(id ID) (_ Pending, found bool) {
	_, m, found := g.stream.groups.find(Member{Name: g.section(pendingTag).with(id.Name())})
	if !found {
		return Pending{}, false
	}
	return decodePending(m), true
}

// Assign makes an entry pending for a consumer, and takes it from any other.
func (g *Group) Assign(id ID, c *Consumer, time, deliveries int64) {
	t := g.stream.groups
	old, wasPending := g.Pending(id)
	if wasPending && old.owner != c.number {
		t.delete(g.ownerSection(old.owner).with(id.Name()))
	}
	if old.owner != c.number {
		t.set(g.ownerSection(c.number).with(id.Name()), nil)
	}
	value := appendBytes(appendNumbers(make([]byte, 0, len(c.Name)+16), c.number), c.Name)
	t.set(g.section(pendingTag).with(id.Name()), appendNumbers(value, uint64(time), uint64(deliveries)))
}

// Acknowledge removes a pending entry, and reports whether it existed.
func (g *Group) Acknowledge(id ID) bool {
	t := g.stream.groups
	at, m, found := t.find(Member{Name: g.section(pendingTag).with(id.Name())})
	if found {
		t.remove(at, at+1)
		t.delete(g.ownerSection(decodePending(m).owner).with(id.Name()))
	}
	return found
}

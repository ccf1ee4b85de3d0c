package collection

// This file derives how far a consumer group is behind. Like Redis, it uses counters instead of positions, and
// reports no result if a deletion has made them unreliable.

// FirstID returns the ID of the first entry of a stream, or 0-0 if it is empty.
func (p *Paged) FirstID() ID {
	if p.Len() == 0 {
		return ID{}
	}
	leaf, _ := p.members.leafAt(0)
	return leaf.member(0).ID()
}

// hasGapFrom reports whether XDEL may have removed an entry with the given ID or a higher one.
func (p *Paged) hasGapFrom(id ID) bool {
	deleted := p.Stream.MaxDeleted
	return p.Len() > 0 && deleted != ID{} && id.Compare(deleted) <= 0
}

// addedUpTo returns the number of entries that have been added with IDs up to id, or Unknown.
func (p *Paged) addedUpTo(id ID) int64 {
	s := &p.Stream
	added := int64(s.Added)
	switch {
	case added == 0, p.Len() == 0 && id.Compare(s.LastID) <= 0:
		return added
	case id != ID{} && id.Compare(s.MaxDeleted) < 0, id.Compare(s.LastID) > 0:
		return Unknown
	case id == s.LastID:
		return added
	}
	removed := added - int64(p.Len())
	switch first := p.FirstID(); {
	case s.MaxDeleted != ID{} && s.MaxDeleted.Compare(first) >= 0, id.Compare(first) > 0:
		return Unknown
	case id == first:
		return removed + 1
	}
	return removed
}

// isCountReliable reports whether no entry after LastID has been removed, so that Read can be relied on.
func (g *Group) isCountReliable() bool {
	return g.Read != Unknown && !g.stream.hasGapFrom(g.LastID)
}

// Advance sets LastID to the ID of the next entry, and updates Read.
func (g *Group) Advance(next ID) {
	p := g.stream
	if g.isCountReliable() && g.LastID.Compare(p.FirstID()) >= 0 {
		g.Read++
	} else if p.Stream.Added > 0 {
		g.Read = p.addedUpTo(next)
	}
	g.LastID = next
}

// Lag returns the number of entries that have not been delivered yet, if it is known.
func (g *Group) Lag() (lag int64, isKnown bool) {
	read := g.Read
	if g.stream.Stream.Added == 0 || !g.isCountReliable() {
		read = g.stream.addedUpTo(g.LastID)
	}
	return int64(g.stream.Stream.Added) - read, read != Unknown
}

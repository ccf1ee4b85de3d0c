package admin

import (
	"context"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// A prefix is claimed if a majority has stored a plain record there, and had no head afterwards. Every creation then
// meets that record, and waits for all nodes (A18).
//
// Without a claim, a creation may overtake a plain write. For example, members that have just been downgraded to 1.14.0
// leave out a node that still writes new plain prefixes. The stray guard cannot prevent that, because a member stores a
// stray if it is not synced, or if the head arrives while the write waits for its disk. A node therefore claims a
// prefix before it acknowledges its first write there at a majority.

// mayHaveMissed reports whether a request at level l must assume that a database was created without this node. It
// looks at only one record, because it runs for each request, and a wrong true only costs a read.
func (c *Catalogue) mayHaveMissed(number int, l level) bool {
	if !c.cfg.MayBeAbsent {
		return false
	}
	m := c.mode(number)
	if c.leadingPlainKey(number) == "" {
		m.isClaimed.Store(false) // the tombstones have been purged
		return !c.isPlainByDefault(number) || c.isMajority(l) || c.MayLackHeads()
	}
	// The local records may be strays if this process has written them, or if it has not caught up since an absence.
	return !m.isClaimed.Load() && c.isMajority(l) && (m.hasWritten.Load() || c.MayLackHeads())
}

// isMajority reports whether a request at level l involves a majority.
func (c *Catalogue) isMajority(l level) bool {
	isMet := func(roster []string) bool { return int(l) >= replication.Majority(len(roster)) }
	return l.AcceptsMajority() || l == replication.LevelAll ||
		slices.ContainsFunc(c.cfg.Replica.Members.View().Rosters, isMet)
}

// leadingPlainKey returns the key of this node's first record under the prefix of a database if that record is plain,
// and otherwise "".
func (c *Catalogue) leadingPlainKey(number int) string {
	first, _ := c.cfg.Replica.Store.Range(replication.Span{Prefix: head.Prefix(number), Limit: 1})
	if len(first.Entries) == 0 || first.Entries[0].Version.IsWriteBack() {
		return ""
	}
	return first.Entries[0].Key
}

// claim is called after a majority has stored a plain record under the prefix of a database. It reports whether that
// record is safe from a creation.
func (c *Catalogue) claim(ctx context.Context, number int) bool {
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return false
	}
	h, err := c.store.ReadHead(ctx, number)
	if err != nil {
		return false
	}
	c.mode(number).isClaimed.Store(h.State == head.Absent)
	return h.State == head.Absent || h.State == head.Cancelled || h.State == head.Creating && (h.NeedsAll || h.Converts)
}

// claimByRead claims a prefix with a record that this node has, so that later requests need not read the head.
func (c *Catalogue) claimByRead(ctx context.Context, number int) {
	key := c.leadingPlainKey(number)
	if key == "" || !c.cfg.MayBeAbsent {
		return
	}
	// The read repairs the record on a majority. After an error, the next request retries.
	if isStored, _ := c.hasPlainRecord(ctx, key, replication.LevelQuorum); isStored {
		c.claim(ctx, number)
	}
}

package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// A creation must stop all plain writes under its prefix (A7). It needs the confirmation of a majority, and of every
// node that could be writing there (A18). A node could if it runs with --keys any, if the number is above the standard
// ones, or if the prefix has a plain record, because clients may then add further keys.

// needsAll reports whether, as far as this node knows, even default nodes could be writing plain keys under a prefix.
func (c *Catalogue) needsAll(number int) bool {
	return c.isPlainByDefault(number) || c.hasPlainRecords(number)
}

// mustConfirm reports whether a creation has to wait for a node even if a majority has confirmed it.
func (c *Catalogue) mustConfirm(m replication.Member, needsAll bool) bool {
	return needsAll || !c.cfg.MayMiss(m.ID)
}

// awaitedBy returns the nodes whose confirmation the creation in h still needs.
func (c *Catalogue) awaitedBy(h *head.Head) []replication.Member {
	view := c.cfg.Replica.Members.View()
	hasConfirmed := func(i int) bool { return slices.Contains(h.Confirmed, view.Members[i].ID) }
	hasMajority := view.HasMajority(hasConfirmed)
	var awaited []replication.Member
	for i, m := range view.Members {
		if !hasConfirmed(i) && (c.mustConfirm(m, h.Converts || h.NeedsAll) || !hasMajority && !m.Replica) {
			awaited = append(awaited, m)
		}
	}
	return awaited
}

// describeAbsent returns which of the nodes that a creation needs are down, why it needs them and what to do. The
// result is a predicate, or "".
func (c *Catalogue) describeAbsent(number int) string {
	needsAll := c.needsAll(number)
	down := c.memberNames(func(m replication.Member) bool { return !m.Live && c.mustConfirm(m, needsAll) })
	if down == "" {
		return ""
	}
	reason := "they may use --keys any"
	if c.isPlainByDefault(number) {
		reason = "they may have plain keys under a number above 15"
	} else if needsAll {
		reason = "its prefix has had plain keys"
	}
	return fmt.Sprintf("needs nodes that are down or unreachable, because %s: %s. "+
		"Start them, or run 'snakes forget %s' against a member", reason, down, strings.ReplaceAll(down, ",", ""))
}

// MayLackHeads reports whether a request on several databases must ask a majority which ones exist. A synced node
// without a majority uses its own list, like any other data that it serves then.
func (c *Catalogue) MayLackHeads() bool {
	view := c.cfg.Replica.Members.View()
	isLive := func(i int) bool { return view.Members[i].Live }
	return !view.Synced || c.cfg.MayBeAbsent && c.cfg.Replica.SyncState.IsBehind() && view.HasMajority(isLive)
}

// hasPlainRecords reports whether this node has a plain value or tombstone under the prefix of a database.
func (c *Catalogue) hasPlainRecords(number int) bool {
	for _, meta := range c.store.LocalRecords(head.Prefix(number)) {
		if !meta.Version.IsWriteBack() {
			return true
		}
	}
	return false
}

func namesOf(members []replication.Member) string {
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	return strings.Join(names, ", ")
}

package command

import (
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

func mapReply(items ...resp.Reply) resp.Reply { return resp.Reply{Kind: resp.Map, Items: items} }

// progressOf returns the fields of XINFO that say how far a group has read.
func progressOf(g *group) []resp.Reply {
	read := null
	if g.Read != collection.Unknown {
		read = resp.Number(g.Read)
	}
	lag := null
	if count, isKnown := g.Lag(); isKnown {
		lag = resp.Number(count)
	}
	return []resp.Reply{bulk("last-delivered-id"), idReply(g.LastID), bulk("entries-read"), read, bulk("lag"), lag}
}

// mapWeight is what the description of a group or consumer counts toward maxListed.
const mapWeight = 8

// describeGroups executes XINFO GROUPS key.
func describeGroups(c *members, _ [][]byte) resp.Reply {
	c.checkListed(mapWeight * c.paged().GroupCount())
	var groups []resp.Reply
	for g := range c.paged().Groups() {
		items := []resp.Reply{
			bulk("name"), resp.Value(g.Name),
			bulk("consumers"), number(g.ConsumerCount()),
			bulk("pending"), number(g.PendingCount(nil)),
		}
		groups = append(groups, mapReply(append(items, progressOf(g)...)...))
	}
	return resp.List(groups...)
}

// describeConsumers executes XINFO CONSUMERS key group.
func describeConsumers(c *members, args [][]byte) resp.Reply {
	g := c.group(args[3])
	if g == nil {
		return errNoGroupInStream(args[2], args[3])
	}
	c.checkListed(mapWeight * g.ConsumerCount())
	now := c.entry.Now.Cluster()
	var consumers []resp.Reply
	for owner := range g.Consumers() {
		inactive := owner.Active
		if inactive != collection.Unknown {
			inactive = idleTime(owner.Active, now)
		}
		consumers = append(consumers, mapReply(
			bulk("name"), resp.Value(owner.Name),
			bulk("pending"), number(g.PendingCount(owner)),
			bulk("idle"), resp.Number(idleTime(owner.Seen, now)),
			bulk("inactive"), resp.Number(inactive),
		))
	}
	return resp.List(consumers...)
}

// fullReport builds the groups of XINFO STREAM key FULL.
type fullReport struct {
	*members
	count  int64 // of the pending entries in each list, or 0 for all
	listed int
}

func (r *fullReport) add(weight int) {
	r.listed += weight
	r.checkListed(r.listed)
}

func (r *fullReport) groups() resp.Reply {
	var groups []resp.Reply
	for g := range r.paged().Groups() {
		r.add(mapWeight)
		items := append([]resp.Reply{bulk("name"), resp.Value(g.Name)}, progressOf(g)...)
		items = append(items, r.pending(g, nil)...)
		groups = append(groups, mapReply(append(items, bulk("consumers"), r.consumers(g))...))
	}
	return resp.List(groups...)
}

func (r *fullReport) consumers(g *group) resp.Reply {
	var consumers []resp.Reply
	for owner := range g.Consumers() {
		r.add(mapWeight)
		active := number(collection.Unknown)
		if owner.Active != collection.Unknown {
			active = r.wallTime(owner.Active)
		}
		items := []resp.Reply{
			bulk("name"), resp.Value(owner.Name),
			bulk("seen-time"), r.wallTime(owner.Seen),
			bulk("active-time"), active,
		}
		consumers = append(consumers, mapReply(append(items, r.pending(g, owner)...)...))
	}
	return resp.List(consumers...)
}

// pending returns the fields for the pending entries of a consumer, or of the whole group if owner is nil.
func (r *fullReport) pending(g *group, owner *consumer) []resp.Reply {
	var entries []resp.Reply
	for e := range g.PendingFrom(owner, streamID{}) {
		r.add(2)
		items := []resp.Reply{idReply(e.ID)}
		if owner == nil {
			items = append(items, resp.Value(e.Consumer))
		}
		entries = append(entries, resp.List(append(items, r.wallTime(e.Time), resp.Number(e.Deliveries))...))
		if int64(len(entries)) == r.count {
			break
		}
	}
	return []resp.Reply{bulk("pel-count"), number(g.PendingCount(owner)), bulk("pending"), resp.List(entries...)}
}

func (r *fullReport) wallTime(clusterTime int64) resp.Reply {
	return resp.Number(clusterTime + r.entry.Now.offset)
}

package command

import (
	"math"
	"strconv"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// parseIDs returns the IDs at the start of args, and the remaining arguments.
func parseIDs(args [][]byte) (ids []streamID, rest [][]byte) {
	for _, text := range args {
		id, ok := collection.ParseID(text, 0)
		if !ok {
			break
		}
		ids = append(ids, id)
	}
	return ids, args[len(ids):]
}

// idleTime returns the milliseconds since a time, which is in the future after a restore from another cluster.
func idleTime(since, now int64) int64 { return max(0, now-since) }

// xack executes XACK key group id [id ...].
func xack(c *members, args [][]byte) resp.Reply {
	g := c.group(args[2])
	if g == nil {
		return number(0)
	}
	ids, rest := parseIDs(args[3:])
	if len(rest) > 0 {
		return errInvalidID
	}
	count := 0
	for _, id := range ids {
		if g.Acknowledge(id) {
			count++
		}
	}
	if count > 0 {
		c.commit()
	}
	return number(count)
}

// pendingQuery holds the range of XPENDING.
type pendingQuery struct {
	minIdle, count int64
	first, last    streamID
	consumer       [][]byte // empty for the whole group
}

func (q *pendingQuery) parse(args [][]byte) (problem resp.Reply) {
	var ok bool
	if len(args) < 3 || len(args) > 6 {
		return errSyntax
	}
	if isOption(args[0], "idle") {
		if q.minIdle, ok = parseInteger(args[1]); !ok {
			return errNotInteger
		}
		if args = args[2:]; len(args) < 3 {
			return errSyntax
		}
	}
	if q.count, ok = parseInteger(args[2]); !ok {
		return errNotInteger
	}
	q.consumer = args[3:]
	if q.first, problem = parseIDBound(args[0], left); problem.Kind != resp.Error {
		q.last, problem = parseIDBound(args[1], right)
	}
	return problem
}

// xpending executes XPENDING key group [[IDLE min-idle-time] start end count [consumer]].
func xpending(c *members, args [][]byte) resp.Reply {
	var q pendingQuery
	if len(args) > 3 {
		if problem := q.parse(args[3:]); problem.Kind == resp.Error {
			return problem
		}
	}
	g := c.group(args[2])
	switch {
	case g == nil:
		return errNoGroup(args[1], args[2], "")
	case len(args) == 3:
		return c.summarizePending(g)
	}
	var owner *consumer
	if len(q.consumer) > 0 {
		if owner = g.Consumer(q.consumer[0]); owner == nil {
			return resp.List()
		}
	}
	var items []resp.Reply
	for e := range g.PendingFrom(owner, q.first) {
		if int64(len(items)) >= q.count || e.ID.Compare(q.last) > 0 {
			break
		}
		if idle := idleTime(e.Time, c.entry.Now.Cluster()); idle >= q.minIdle {
			item := resp.List(idReply(e.ID), resp.Value(e.Consumer), resp.Number(idle), resp.Number(e.Deliveries))
			items = append(items, item)
			c.checkListed(2 * len(items))
		}
	}
	return resp.List(items...)
}

func (c *members) summarizePending(g *group) resp.Reply {
	total := g.PendingCount(nil)
	if total == 0 {
		return resp.List(number(0), null, null, nullArray)
	}
	var owners []resp.Reply
	for owner := range g.Consumers() {
		if count := g.PendingCount(owner); count > 0 {
			owners = append(owners, resp.List(resp.Value(owner.Name), bulk(strconv.Itoa(count))))
			c.checkListed(len(owners))
		}
	}
	first, last := g.PendingBounds()
	return resp.List(number(total), idReply(first), idReply(last), resp.List(owners...))
}

// claim is an XCLAIM or XAUTOCLAIM.
type claim struct {
	minIdle int64
	// time and deliveries are the new values for a claimed entry. If deliveries is negative, the claim counts as
	// one more delivery, unless onlyIDs is set.
	time, deliveries int64
	onlyIDs, forces  bool
	lastID           streamID

	claimed, deleted []resp.Reply
	listed           int
}

// take claims a pending entry if it is idle, or removes it if the stream has lost the entry.
func (k *claim) take(v *visit, e collection.Pending, isIdle bool) {
	m := v.stream.Get(e.ID.Name())
	switch {
	case m == nil && v.group.Acknowledge(e.ID):
		k.deleted = append(k.deleted, idReply(e.ID))
		v.hasChanged = true
		return
	case m == nil || !isIdle:
		return
	case k.deliveries >= 0:
		e.Deliveries = k.deliveries
	case !k.onlyIDs:
		e.Deliveries = oneMore(e.Deliveries)
	}
	v.assign(e.ID, k.time, e.Deliveries)
	if k.onlyIDs {
		k.claimed = append(k.claimed, idReply(e.ID))
	} else {
		k.claimed = append(k.claimed, v.stream.entryReply(*m, &k.listed))
	}
}

// xclaim executes XCLAIM key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-ms] [RETRYCOUNT count]
// [FORCE] [JUSTID] [LASTID id].
func xclaim(c *members, args [][]byte) resp.Reply {
	g := c.group(args[2])
	if g == nil {
		return errNoGroup(args[1], args[2], "")
	}
	minIdle, ok := parseInteger(args[4])
	if !ok {
		return resp.Errorf("ERR Invalid min-idle-time argument for XCLAIM")
	}
	k := claim{minIdle: minIdle, time: c.entry.Now.Cluster(), deliveries: -1}
	ids, options := parseIDs(args[5:])
	if problem := k.parseOptions(options, c.entry.Now); problem.Kind == resp.Error {
		return problem
	}
	v := c.beginVisit(g, args[3])
	if k.lastID.Compare(g.LastID) > 0 {
		g.LastID = k.lastID
		g.Save()
		v.hasChanged = true
	}
	for _, id := range ids {
		if e, isPending := g.Pending(id); isPending {
			k.take(v, e, idleTime(e.Time, v.now) >= k.minIdle)
		} else if k.forces {
			k.take(v, collection.Pending{ID: id, Deliveries: 1}, true)
		}
	}
	v.finish()
	return resp.List(k.claimed...)
}

func (k *claim) parseOptions(args [][]byte, now Instant) resp.Reply {
	numeric := []string{"IDLE", "TIME", "RETRYCOUNT"}
	for ; len(args) > 0; args = args[1:] {
		var ok bool
		switch index := optionIndex(args[0], numeric...); {
		case isOption(args[0], "force"):
			k.forces = true
		case isOption(args[0], "justid"):
			k.onlyIDs = true
		case isOption(args[0], "lastid") && len(args) > 1:
			args = args[1:]
			if k.lastID, ok = collection.ParseID(args[0], 0); !ok {
				return errInvalidID
			}
		case index >= 0 && len(args) > 1:
			args = args[1:]
			n, ok := parseInteger(args[0])
			if !ok {
				return resp.Errorf("ERR Invalid %s option argument for XCLAIM", numeric[index])
			}
			k.setNumber(numeric[index], n, now)
		default:
			return resp.Errorf("ERR Unrecognized XCLAIM option '%s'", truncate(args[0], maxQuoted))
		}
	}
	return resp.Reply{}
}

// setNumber applies an option of XCLAIM. As in Redis, a time before 1970 or in the future means now.
func (k *claim) setNumber(option string, n int64, now Instant) {
	wall := now.Wall.UnixMilli()
	switch {
	case option == "RETRYCOUNT":
		k.deliveries = n
	case n < 0 || n > wall:
		k.time = now.Cluster()
	case option == "IDLE":
		k.time = max(0, now.Cluster()-n)
	default:
		k.time = max(0, n-now.offset)
	}
}

// xautoclaim executes XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID].
func xautoclaim(c *members, args [][]byte) resp.Reply {
	const examinedPerClaim = 10 // as in Redis
	k := claim{time: c.entry.Now.Cluster(), deliveries: -1}
	cursor, count, problem := k.parseAutomatic(args)
	if problem.Kind == resp.Error {
		return problem
	}
	g := c.group(args[2])
	if g == nil {
		return errNoGroup(args[1], args[2], "")
	}
	v := c.beginVisit(g, args[3])
	e, found := firstPending(g, cursor)
	for left := count * examinedPerClaim; found && left > 0 && int64(len(k.claimed)+len(k.deleted)) < count; left-- {
		k.take(v, e, idleTime(e.Time, v.now) >= k.minIdle)
		c.checkListed(len(k.claimed) + len(k.deleted))
		if cursor, found = e.ID.Next(); found {
			e, found = firstPending(g, cursor)
		}
	}
	if !found {
		e.ID = streamID{}
	}
	v.finish()
	return resp.List(idReply(e.ID), resp.List(k.claimed...), resp.List(k.deleted...))
}

func firstPending(g *group, from streamID) (_ collection.Pending, found bool) {
	for e := range g.PendingFrom(nil, from) {
		return e, true
	}
	return collection.Pending{}, false
}

func (k *claim) parseAutomatic(args [][]byte) (start streamID, count int64, problem resp.Reply) {
	const maxCount = math.MaxInt64 / 16 // as in Redis
	var ok bool
	if k.minIdle, ok = parseInteger(args[4]); !ok {
		return start, 0, resp.Errorf("ERR Invalid min-idle-time argument for XAUTOCLAIM")
	}
	start, problem = parseIDBound(args[5], left)
	count = 100
	for args = args[6:]; len(args) > 0 && problem.Kind != resp.Error; args = args[1:] {
		switch {
		case isOption(args[0], "justid"):
			k.onlyIDs = true
		case isOption(args[0], "count") && len(args) > 1:
			args = args[1:]
			if count, ok = parseAtLeast(args[0], 1); !ok || count > maxCount {
				problem = resp.Errorf("ERR COUNT must be > 0")
			}
		default:
			problem = errSyntax
		}
	}
	return start, count, problem
}

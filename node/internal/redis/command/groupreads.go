package command

import (
	"fmt"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// xreadGroup executes XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key
// [key ...] id [id ...].
func xreadGroup(tx Tx, args [][]byte) resp.Reply {
	r, problem := parseStreamRead(args, true)
	if problem.Kind == resp.Error {
		return problem
	}
	return r.readGroups(tx)
}

// waitForGroup is the Wait function of XREADGROUP.
func waitForGroup(args [][]byte) (*Wait, resp.Reply) {
	r, problem := parseStreamRead(args, true)
	if problem.Kind == resp.Error || r.wait == nil {
		return nil, problem
	}
	r.isWaiting = true // only Retry uses r
	r.wait.Keys = r.keys
	r.wait.Group = fmt.Sprintf("%q %q", r.group, r.keys)
	r.wait.Retry = func(tx Tx, _ [][]byte) resp.Reply { return r.readGroups(tx) }
	return r.wait, resp.Reply{}
}

func groupReadKeys(args [][]byte) ([][]byte, resp.Reply) {
	r, problem := parseStreamRead(args, true)
	return r.keys, problem
}

// readGroups checks all streams before it reads any. An error must not hide entries that have become pending.
func (r *streamRead) readGroups(tx Tx) resp.Reply {
	if len(r.keys) > 1 {
		checks := r.applyEach(tx, func(c *members, args [][]byte) resp.Reply {
			_, _, problem := r.findGroup(c, args)
			return problem
		})
		if problem := unlessFailed(resp.OK, checks...); problem.Kind == resp.Error {
			return problem
		}
	}
	return r.join(r.applyEach(tx, r.readForGroup))
}

// findGroup returns the group in the stream args[0], and the ID in args[1], which is MaxID for ">".
func (r *streamRead) findGroup(c *members, args [][]byte) (*group, streamID, resp.Reply) {
	g := c.group(r.group)
	id, ok := collection.ParseID(args[1], 0)
	switch text := string(args[1]); {
	case g == nil:
		return nil, id, errNoGroup(args[0], r.group, " in XREADGROUP with GROUP option")
	case text == "$" || text == "+":
		return nil, id, resp.Errorf("ERR The %[1]s ID is meaningless in the context of XREADGROUP: you want to read "+
			"the history of this consumer by specifying a proper ID, or use the > ID to get new messages. "+
			"The %[1]s ID would just return an empty result set.", text)
	case text == ">":
		id = collection.MaxID
	case !ok:
		return nil, id, errInvalidID
	}
	return g, id, null
}

// readForGroup returns the entries of one stream, or null if it has no new ones.
func (r *streamRead) readForGroup(c *members, args [][]byte) resp.Reply {
	g, id, problem := r.findGroup(c, args)
	if g == nil {
		return problem
	}
	if c.endsBatch(0) {
		return null
	}
	from := c.countBelow(g.LastID, true)
	if r.isWaiting && from == c.Len() {
		return null // the first attempt has created the consumer
	}
	v := c.beginVisit(g, r.consumer)
	reply := null
	if id != collection.MaxID {
		reply = r.readHistory(v, id)
	} else if from < c.Len() {
		reply = r.deliver(v, from)
	}
	v.finish()
	return reply
}

// deliver returns the entries from a position on, and makes them pending.
func (r *streamRead) deliver(v *visit, from int) resp.Reply {
	c := v.stream
	reply := r.readBatch(c, from)
	for _, m := range c.Slice(from, from+len(reply.Items)) {
		v.group.Advance(m.ID())
		if !r.skipsPending {
			v.assign(m.ID(), v.now, 1)
		}
	}
	v.group.Save()
	v.hasChanged = true
	return reply
}

// readHistory delivers the consumer's pending entries after an ID again. A deleted entry has no fields.
func (r *streamRead) readHistory(v *visit, after streamID) resp.Reply {
	var entries []resp.Reply
	var delivered []collection.Pending
	listed := 0
	for e := range v.group.PendingFrom(v.consumer, after) {
		if e.ID == after {
			continue
		}
		if m := v.stream.Get(e.ID.Name()); m != nil {
			entries = append(entries, v.stream.entryReply(*m, &listed))
			delivered = append(delivered, e)
		} else {
			entries = append(entries, resp.List(idReply(e.ID), nullArray))
			v.stream.addToReply(3, 0)
		}
		v.stream.checkListed(len(entries))
		if int64(len(entries)) == r.count || v.stream.endsBatch(len(entries)) {
			break
		}
	}
	for _, e := range delivered { // the group must not change during the iteration
		v.group.Assign(e.ID, v.consumer, v.now, oneMore(e.Deliveries))
		v.hasChanged = true
	}
	return resp.List(entries...)
}

// oneMore increments a delivery count, which a client can have set to the maximum.
func oneMore(deliveries int64) int64 { return max(deliveries, deliveries+1) }

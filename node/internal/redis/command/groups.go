package command

import (
	"bytes"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// This file holds the commands that manage consumer groups. groupreads.go delivers entries, and grouppending.go
// and groupinfo.go hold the commands on pending entries and the reports.

type (
	group    = collection.Group
	consumer = collection.Consumer
)

func (c *members) group(name []byte) *group { return c.paged().Group(name) }

func errNoGroup(key, name []byte, suffix string) resp.Reply {
	return resp.Errorf("NOGROUP No such key '%s' or consumer group '%s'%s",
		truncate(key, maxQuoted), truncate(name, maxQuoted), suffix)
}

func errNoGroupInStream(key, name []byte) resp.Reply {
	return resp.Errorf("NOGROUP No such consumer group '%s' for key name '%s'",
		truncate(name, maxQuoted), truncate(key, maxQuoted))
}

func errSubcommandSyntax(args [][]byte) resp.Reply {
	return resp.Errorf("ERR unknown subcommand or wrong number of arguments for '%s'. Try %s HELP.",
		truncate(args[1], maxQuoted), bytes.ToUpper(args[0]))
}

var xgroupArities = map[string]int{
	"create": -5, "setid": -5, "destroy": 4, "createconsumer": 5, "delconsumer": 5, "help": 2,
}

// groupChange is a parsed XGROUP.
type groupChange struct {
	subcommand    string
	createsStream bool
	read          int64
}

// xgroup executes XGROUP and its subcommands.
func xgroup(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	change := groupChange{read: collection.Unknown}
	switch problem := change.parse(args); {
	case problem.Kind == resp.Error:
		return problem
	case change.subcommand == "help":
		return Help("XGROUP", "CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]",
			"CREATECONSUMER <key> <group> <consumer>", "DELCONSUMER <key> <group> <consumer>", "DESTROY <key> <group>",
			"SETID <key> <group> <id|$> [ENTRIESREAD <count>]")
	case entry.Exists && entry.Type != collection.Stream:
		return errWrongType
	case !entry.Exists && !change.createsStream:
		return resp.Errorf("ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may " +
			"want to use the MKSTREAM option to create an empty stream automatically.")
	}
	return onStream(change.apply)(entry, args, now)
}

func (o *groupChange) parse(args [][]byte) resp.Reply {
	if o.subcommand = lowerName(args[1]); xgroupArities[o.subcommand] == 0 {
		return UnknownSubcommand(args)
	}
	for options := args[min(5, len(args)):]; len(options) > 0; options = options[1:] {
		switch {
		case isOption(options[0], "mkstream") && o.subcommand == "create":
			o.createsStream = true
		case isOption(options[0], "entriesread") && len(options) > 1:
			options = options[1:]
			var ok bool
			if o.read, ok = parseInteger(options[0]); !ok {
				return errNotInteger
			}
			if o.read < collection.Unknown {
				return resp.Errorf("ERR value for ENTRIESREAD must be positive or -1")
			}
		default:
			return errSubcommandSyntax(args)
		}
	}
	return resp.Reply{}
}

func (o *groupChange) apply(c *members, args [][]byte) resp.Reply {
	g := c.group(args[3])
	switch {
	case o.subcommand == "create":
		return o.create(c, g, args)
	case o.subcommand == "destroy" && g == nil:
		return number(0)
	case o.subcommand == "destroy":
		g.Destroy()
		c.commit()
		return number(1)
	case g == nil:
		return errNoGroupInStream(args[2], args[3])
	case o.subcommand == "setid":
		return o.setID(c, g, args)
	}
	switch existing := g.Consumer(args[4]); {
	case o.subcommand == "createconsumer" && existing == nil:
		g.CreateConsumer(args[4], c.entry.Now.Cluster())
		c.commit()
		return number(1)
	case o.subcommand == "delconsumer" && existing != nil:
		pending := g.DeleteConsumer(existing)
		c.commit()
		return number(pending)
	}
	return number(0)
}

// parseGroupID parses an ID, or "$" for the last ID of the stream.
func (c *members) parseGroupID(text []byte) (streamID, bool) {
	if string(text) == "$" {
		return c.stream().LastID, true
	}
	return collection.ParseID(text, 0)
}

func (o *groupChange) create(c *members, existing *group, args [][]byte) resp.Reply {
	switch id, ok := c.parseGroupID(args[4]); {
	case len(args) > 8:
		return errSubcommandSyntax(args)
	case !ok:
		return errInvalidID
	case existing != nil:
		return resp.Errorf("BUSYGROUP Consumer Group name already exists")
	default:
		c.paged().CreateGroup(args[3], id, o.read)
		c.commit()
		return resp.OK
	}
}

func (o *groupChange) setID(c *members, g *group, args [][]byte) resp.Reply {
	id, ok := c.parseGroupID(args[4])
	switch text := string(args[4]); {
	case len(args) > 7:
		return errSubcommandSyntax(args)
	case text == "+":
		id = collection.MaxID
	case text == "-":
		id = streamID{}
	case !ok:
		return errInvalidID
	}
	g.LastID = id
	g.Read = o.read
	g.Save()
	c.commit()
	return resp.OK
}

// seenInterval is how often a command that finds nothing stores the seen time of a consumer that has pending
// entries, in milliseconds. Applications delete idle consumers, which discards those entries. For other consumers
// such a command stores nothing, so that polling causes no disk writes.
const seenInterval = 60_000

// visit is the work of one command for a consumer.
type visit struct {
	stream   *members
	group    *group
	consumer *consumer
	now      int64 // in cluster time
	// hasChanged is set once the stream must be stored.
	hasChanged bool
}

// beginVisit creates the consumer if it does not exist. The caller must call finish.
func (c *members) beginVisit(g *group, name []byte) *visit {
	v := &visit{stream: c, group: g, consumer: g.Consumer(name), now: c.entry.Now.Cluster()}
	if v.consumer == nil {
		v.consumer = g.CreateConsumer(name, v.now)
		v.hasChanged = true
	}
	return v
}

// assign makes an entry pending for the consumer.
func (v *visit) assign(id streamID, time, deliveries int64) {
	v.group.Assign(id, v.consumer, time, deliveries)
	v.consumer.Active = v.now
	v.hasChanged = true
}

func (v *visit) finish() {
	isDue := v.now-v.consumer.Seen >= seenInterval
	if v.hasChanged || isDue && v.group.PendingCount(v.consumer) > 0 {
		v.consumer.Seen = v.now
		v.group.SaveConsumer(v.consumer)
		v.stream.commit()
	}
}

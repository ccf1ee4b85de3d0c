package command

import (
	"github.com/protocol7/snakes/node/token"
)

var streamCommands = []Command{
	{
		Name: "xadd", Arity: -5, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: xadd,
		Since: "5.0.0", Group: "stream", Summary: "Appends an entry",
	},
	{
		Name: "xdel", Arity: -3, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onStream(xdel), Traits: Removes,
		Since: "5.0.0", Group: "stream", Summary: "Removes entries",
	},
	{
		Name: "xtrim", Arity: -4, Flags: Write, Role: token.Write, KeyArgs: oneKey,
		Apply: onStream(xtrim), Traits: Removes,
		Since: "5.0.0", Group: "stream", Summary: "Removes the oldest entries",
	},
	{
		Name: "xsetid", Arity: -3, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onStream(xsetID),
		Since: "5.0.0", Group: "stream", Summary: "Sets the last ID",
	},
	{
		Name: "xlen", Arity: 2, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onStream(countMembers),
		Since: "5.0.0", Group: "stream", Summary: "Returns the number of entries",
	},
	{
		Name: "xrange", Arity: -4, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onStream(xrange(left)), Traits: MetersReply,
		Since: "5.0.0", Group: "stream", Summary: "Returns a range of entries",
	},
	{
		Name: "xrevrange", Arity: -4, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onStream(xrange(right)), Traits: MetersReply,
		Since: "5.0.0", Group: "stream", Summary: "Returns a range of entries, newest first",
	},
	{
		Name: "xread", Arity: -4, Flags: ReadOnly | MovableKeys, Role: token.Read, FindKeys: streamKeys,
		Transact: xread, Wait: waitForEntries, Traits: MetersReply,
		Since: "5.0.0", Group: "stream", Summary: "Returns or waits for the entries after an ID",
	},
	{
		Name: "xinfo", Arity: -2, Flags: ReadOnly, Role: token.Read, KeyArgs: subcommandKey,
		Apply: xinfo, Subcommands: xinfoArities,
		Since: "5.0.0", Group: "stream", Summary: "Describes a stream, its groups or their consumers",
	},
	{
		Name: "xgroup", Arity: -2, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: subcommandKey,
		Apply: xgroup, Subcommands: xgroupArities, Traits: Timed,
		Since: "5.0.0", Group: "stream", Summary: "Manages consumer groups and their consumers",
	},
	{
		Name: "xreadgroup", Arity: -7, Flags: Write | MovableKeys, Role: token.Write, FindKeys: groupReadKeys,
		Transact: xreadGroup, Wait: waitForGroup, Traits: Removes | Timed | MetersReply,
		Since: "5.0.0", Group: "stream", Summary: "Delivers entries to a consumer, or waits for them",
	},
	{
		Name: "xack", Arity: -4, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onStream(xack), Traits: Removes,
		Since: "5.0.0", Group: "stream", Summary: "Acknowledges pending entries",
	},
	{
		Name: "xpending", Arity: -3, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onStream(xpending), Traits: Timed,
		Since: "5.0.0", Group: "stream", Summary: "Returns the pending entries of a consumer group",
	},
	{
		Name: "xclaim", Arity: -6, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onStream(xclaim), Traits: Removes | Timed,
		Since: "5.0.0", Group: "stream", Summary: "Moves pending entries to a consumer",
	},
	{
		Name: "xautoclaim", Arity: -6, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onStream(xautoclaim), Traits: Removes | Timed,
		Since: "6.2.0", Group: "stream", Summary: "Finds idle pending entries and moves them to a consumer",
	},
}

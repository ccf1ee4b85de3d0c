package command

import "github.com/protocol7/snakes/node/token"

var hyperLogLogCommands = []Command{
	{
		Name: "pfadd", Arity: -2, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onString(pfAdd), Traits: ShortReply,
		Since: "2.8.9", Group: "hyperloglog", Summary: "Adds elements to a HyperLogLog",
	},
	{
		Name: "pfcount", Arity: -2, Flags: ReadOnly, Role: token.Read, KeyArgs: allKeys,
		Transact: pfCount,
		Since:    "2.8.9", Group: "hyperloglog", Summary: "Estimates the number of distinct elements in HyperLogLogs",
	},
	{
		Name: "pfmerge", Arity: -2, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: allKeys,
		Transact: pfMerge,
		Since:    "2.8.9", Group: "hyperloglog", Summary: "Merges HyperLogLogs into the first one",
	},
}

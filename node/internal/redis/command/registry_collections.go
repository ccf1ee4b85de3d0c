package command

import (
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/token"
)

var hashCommands = []Command{
	{
		Name: "hset", Arity: -4, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onHash(hset),
		Since: "2.0.0", Group: "hash", Summary: "Sets fields of a hash",
	},
	{
		Name: "hmset", Arity: -4, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onHash(hmset),
		Since: "2.0.0", Group: "hash", Summary: "Sets fields of a hash and returns OK",
	},
	{
		Name: "hsetnx", Arity: 4, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onHash(hsetNX),
		Since: "2.0.0", Group: "hash", Summary: "Sets a field if it does not exist",
	},
	{
		Name: "hget", Arity: 3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onHash(lookUp(fieldValue)),
		Since: "2.0.0", Group: "hash", Summary: "Returns the value of a field",
	},
	{
		Name: "hmget", Arity: -3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onHash(lookUpEach(fieldValue)),
		Since: "2.0.0", Group: "hash", Summary: "Returns the values of several fields",
	},
	{
		Name: "hgetall", Arity: 2, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onHash(hgetAll), Traits: MetersReply,
		Since: "2.0.0", Group: "hash", Summary: "Returns all fields and values",
	},
	{
		Name: "hkeys", Arity: 2, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onHash(hkeys), Traits: MetersReply,
		Since: "2.0.0", Group: "hash", Summary: "Returns all fields",
	},
	{
		Name: "hvals", Arity: 2, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onHash(hvals), Traits: MetersReply,
		Since: "2.0.0", Group: "hash", Summary: "Returns all values",
	},
	{
		Name: "hlen", Arity: 2, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: on(collection.Hash, countMembers),
		Since: "2.0.0", Group: "hash", Summary: "Counts the fields",
	},
	{
		Name: "hexists", Arity: 3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onHash(lookUp(isPresent)),
		Since: "2.0.0", Group: "hash", Summary: "Reports whether a field exists",
	},
	{
		Name: "hstrlen", Arity: 3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onHash(lookUp(fieldLength)),
		Since: "3.2.0", Group: "hash", Summary: "Returns the length of the value of a field",
	},
	{
		Name: "hdel", Arity: -3, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onHash(removeMembers), Traits: Removes,
		Since: "2.0.0", Group: "hash", Summary: "Deletes fields",
	},
	{
		Name: "hgetdel", Arity: -5, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onHash(hgetDel), Traits: Removes,
		Since: "9.1.0", Group: "hash", Summary: "Deletes fields and returns their values",
	},
	{
		Name: "hincrby", Arity: 4, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onHash(hincrBy),
		Since: "2.0.0", Group: "hash", Summary: "Increments the integer in a field",
	},
	{
		Name: "hincrbyfloat", Arity: 4, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onHash(hincrByFloat),
		Since: "2.6.0", Group: "hash", Summary: "Increments the floating-point number in a field",
	},
	{
		Name: "hrandfield", Arity: -2, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onHash(randomMembers),
		Since: "6.2.0", Group: "hash", Summary: "Returns random fields",
	},
	{
		Name: "hscan", Arity: -3, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onHash(scanMembers),
		Since: "2.8.0", Group: "hash", Summary: "Returns the fields that match a pattern",
	},
}

var setCommands = []Command{
	{
		Name: "sadd", Arity: -3, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onSet(sadd),
		Since: "1.0.0", Group: "set", Summary: "Adds members to a set",
	},
	{
		Name: "srem", Arity: -3, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onSet(removeMembers), Traits: Removes,
		Since: "1.0.0", Group: "set", Summary: "Removes members from a set",
	},
	{
		Name: "spop", Arity: -2, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onSet(spop), Traits: Removes, Undo: undoWith("sadd"),
		Since: "1.0.0", Group: "set", Summary: "Removes random members and returns them",
	},
	{
		Name: "smembers", Arity: 2, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSet(smembers), Traits: MetersReply,
		Since: "1.0.0", Group: "set", Summary: "Returns all members",
	},
	{
		Name: "scard", Arity: 2, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: on(collection.Set, countMembers),
		Since: "1.0.0", Group: "set", Summary: "Counts the members",
	},
	{
		Name: "sismember", Arity: 3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onSet(lookUp(isPresent)),
		Since: "1.0.0", Group: "set", Summary: "Reports whether a member exists",
	},
	{
		Name: "smismember", Arity: -3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onSet(lookUpEach(isPresent)),
		Since: "6.2.0", Group: "set", Summary: "Reports which of several members exist",
	},
	{
		Name: "srandmember", Arity: -2, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSet(randomMembers),
		Since: "1.0.0", Group: "set", Summary: "Returns random members",
	},
	{
		Name: "sscan", Arity: -3, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSet(scanMembers),
		Since: "2.8.0", Group: "set", Summary: "Returns the members that match a pattern",
	},
	{
		Name: "smove", Arity: 4, Flags: Write | Fast, Role: token.Write, KeyArgs: twoKeys,
		Transact: smove, Traits: Removes,
		Since: "1.0.0", Group: "set",
		Summary: "Moves a member to another set",
	},
	{
		Name: "sunion", Arity: -2, Flags: ReadOnly, Role: token.Read, KeyArgs: allKeys,
		Transact: combination{operation: union}.ofSets,
		Since:    "1.0.0", Group: "set", Summary: "Returns the union of sets",
	},
	{
		Name: "sinter", Arity: -2, Flags: ReadOnly, Role: token.Read, KeyArgs: allKeys,
		Transact: combination{operation: intersection}.ofSets,
		Since:    "1.0.0", Group: "set", Summary: "Returns the intersection of sets",
	},
	{
		Name: "sdiff", Arity: -2, Flags: ReadOnly, Role: token.Read, KeyArgs: allKeys,
		Transact: combination{operation: difference}.ofSets,
		Since:    "1.0.0", Group: "set", Summary: "Returns the difference of sets",
	},
	{
		Name: "sunionstore", Arity: -3, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: allKeys,
		Transact: combination{operation: union, isStored: true}.ofSets, Traits: Replaces,
		Since: "1.0.0", Group: "set", Summary: "Stores the union of sets",
	},
	{
		Name: "sinterstore", Arity: -3, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: allKeys,
		Transact: combination{operation: intersection, isStored: true}.ofSets, Traits: Replaces,
		Since: "1.0.0", Group: "set", Summary: "Stores the intersection of sets",
	},
	{
		Name: "sdiffstore", Arity: -3, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: allKeys,
		Transact: combination{operation: difference, isStored: true}.ofSets, Traits: Replaces,
		Since: "1.0.0", Group: "set", Summary: "Stores the difference of sets",
	},
	{
		Name: "sintercard", Arity: -3, Flags: ReadOnly | MovableKeys, Role: token.Read, FindKeys: setKeys,
		Transact: sinterCard,
		Since:    "7.0.0", Group: "set", Summary: "Counts the members of the intersection of sets",
	},
}

var sortedSetCommands = []Command{
	{
		Name: "zadd", Arity: -4, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onSortedSet(zadd),
		Since: "1.2.0", Group: "sorted-set", Summary: "Adds members to a sorted set or updates their scores",
	},
	{
		Name: "zincrby", Arity: 4, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onSortedSet(zincrBy),
		Since: "1.2.0", Group: "sorted-set", Summary: "Increments the score of a member",
	},
	{
		Name: "zrem", Arity: -3, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onSortedSet(removeMembers), Traits: Removes,
		Since: "1.2.0", Group: "sorted-set", Summary: "Removes members from a sorted set",
	},
	{
		Name: "zcard", Arity: 2, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: on(collection.SortedSet, countMembers),
		Since: "1.2.0", Group: "sorted-set", Summary: "Counts the members",
	},
	{
		Name: "zscore", Arity: 3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(lookUp(memberScore)),
		Since: "1.2.0", Group: "sorted-set", Summary: "Returns the score of a member",
	},
	{
		Name: "zmscore", Arity: -3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(lookUpEach(memberScore)),
		Since: "6.2.0", Group: "sorted-set", Summary: "Returns the scores of several members",
	},
	{
		Name: "zrank", Arity: -3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(rankFrom(left)),
		Since: "2.0.0", Group: "sorted-set", Summary: "Returns the rank of a member by ascending score",
	},
	{
		Name: "zrevrank", Arity: -3, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(rankFrom(right)),
		Since: "2.0.0", Group: "sorted-set", Summary: "Returns the rank of a member by descending score",
	},
	{
		Name: "zcount", Arity: 4, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(countRange(byScore)),
		Since: "2.0.0", Group: "sorted-set", Summary: "Counts the members in a range of scores",
	},
	{
		Name: "zlexcount", Arity: 4, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(countRange(byLex)),
		Since: "2.8.9", Group: "sorted-set", Summary: "Counts the members in a lexicographical range",
	},
	{
		Name: "zrange", Arity: -4, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(zrange(rangeQuery{})), Traits: MetersReply,
		Since: "1.2.0", Group: "sorted-set", Summary: "Returns a range of members",
	},
	{
		Name: "zrevrange", Arity: -4, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(zrange(rangeQuery{kind: byRank, isReverse: true})), Traits: MetersReply,
		Since: "1.2.0", Group: "sorted-set", Summary: "Returns a range of ranks in reverse order",
	},
	{
		Name: "zrangebyscore", Arity: -4, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(zrange(rangeQuery{kind: byScore})), Traits: MetersReply,
		Since: "1.0.5", Group: "sorted-set", Summary: "Returns a range of scores",
	},
	{
		Name: "zrevrangebyscore", Arity: -4, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(zrange(rangeQuery{kind: byScore, isReverse: true})), Traits: MetersReply,
		Since: "2.2.0", Group: "sorted-set", Summary: "Returns a range of scores in reverse order",
	},
	{
		Name: "zrangebylex", Arity: -4, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(zrange(rangeQuery{kind: byLex})), Traits: MetersReply,
		Since: "2.8.9", Group: "sorted-set", Summary: "Returns a lexicographical range",
	},
	{
		Name: "zrevrangebylex", Arity: -4, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(zrange(rangeQuery{kind: byLex, isReverse: true})), Traits: MetersReply,
		Since: "2.8.9", Group: "sorted-set", Summary: "Returns a lexicographical range in reverse order",
	},
	{
		Name: "zremrangebyrank", Arity: 4, Flags: Write, Role: token.Write, KeyArgs: oneKey,
		Apply: onSortedSet(deleteRange(byRank)), Traits: Removes,
		Since: "2.0.0", Group: "sorted-set", Summary: "Removes a range of ranks",
	},
	{
		Name: "zremrangebyscore", Arity: 4, Flags: Write, Role: token.Write, KeyArgs: oneKey,
		Apply: onSortedSet(deleteRange(byScore)), Traits: Removes,
		Since: "1.2.0", Group: "sorted-set", Summary: "Removes a range of scores",
	},
	{
		Name: "zremrangebylex", Arity: 4, Flags: Write, Role: token.Write, KeyArgs: oneKey,
		Apply: onSortedSet(deleteRange(byLex)), Traits: Removes,
		Since: "2.8.9", Group: "sorted-set", Summary: "Removes a lexicographical range",
	},
	{
		Name: "zpopmin", Arity: -2, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onSortedSet(popScored(left)), Traits: Removes, Undo: undoWith("zadd", "nx"),
		Since: "5.0.0", Group: "sorted-set", Summary: "Removes the members with the lowest scores and returns them",
	},
	{
		Name: "zpopmax", Arity: -2, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onSortedSet(popScored(right)), Traits: Removes, Undo: undoWith("zadd", "nx"),
		Since: "5.0.0", Group: "sorted-set", Summary: "Removes the members with the highest scores and returns them",
	},
	{
		Name: "zmpop", Arity: -4, Flags: Write | MovableKeys, Role: token.Write, FindKeys: popKeys,
		Transact: zmpop.run, Traits: Removes,
		Undo:  undoWith("zadd", "nx"),
		Since: "7.0.0", Group: "sorted-set",
		Summary: "Removes members and returns them",
	},
	{
		Name: "zrandmember", Arity: -2, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(randomMembers),
		Since: "6.2.0", Group: "sorted-set", Summary: "Returns random members",
	},
	{
		Name: "zscan", Arity: -3, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onSortedSet(scanMembers),
		Since: "2.8.0", Group: "sorted-set", Summary: "Returns the members that match a pattern",
	},
	{
		Name: "zunion", Arity: -3, Flags: ReadOnly | MovableKeys, Role: token.Read, FindKeys: sortedSetKeys,
		Transact: combination{operation: union}.ofSortedSets,
		Since:    "6.2.0", Group: "sorted-set", Summary: "Returns the union of sorted sets",
	},
	{
		Name: "zinter", Arity: -3, Flags: ReadOnly | MovableKeys, Role: token.Read, FindKeys: sortedSetKeys,
		Transact: combination{operation: intersection}.ofSortedSets,
		Since:    "6.2.0", Group: "sorted-set", Summary: "Returns the intersection of sorted sets",
	},
	{
		Name: "zdiff", Arity: -3, Flags: ReadOnly | MovableKeys, Role: token.Read, FindKeys: sortedSetKeys,
		Transact: combination{operation: difference}.ofSortedSets,
		Since:    "6.2.0", Group: "sorted-set", Summary: "Returns the difference of sorted sets",
	},
	{
		Name: "zunionstore", Arity: -4, Flags: Write | DenyOOM | MovableKeys, Role: token.Write,
		FindKeys: sortedSetStoreKeys,
		Transact: combination{operation: union, isStored: true}.ofSortedSets, Traits: Replaces,
		Since: "2.0.0", Group: "sorted-set", Summary: "Stores the union of sorted sets",
	},
	{
		Name: "zinterstore", Arity: -4, Flags: Write | DenyOOM | MovableKeys, Role: token.Write,
		FindKeys: sortedSetStoreKeys,
		Transact: combination{operation: intersection, isStored: true}.ofSortedSets, Traits: Replaces,
		Since: "2.0.0", Group: "sorted-set", Summary: "Stores the intersection of sorted sets",
	},
	{
		Name: "zdiffstore", Arity: -4, Flags: Write | DenyOOM | MovableKeys, Role: token.Write,
		FindKeys: sortedSetStoreKeys,
		Transact: combination{operation: difference, isStored: true}.ofSortedSets, Traits: Replaces,
		Since: "6.2.0", Group: "sorted-set", Summary: "Stores the difference of sorted sets",
	},
	{
		Name: "zrangestore", Arity: -5, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: twoKeys,
		Transact: zrangeStore, Traits: Replaces,
		Since: "6.2.0", Group: "sorted-set", Summary: "Stores a range of members",
	},
	{
		Name: "zintercard", Arity: -3, Flags: ReadOnly | MovableKeys, Role: token.Read, FindKeys: sortedSetKeys,
		Transact: combination{operation: intersection, countOnly: true}.ofSortedSets,
		Since:    "7.0.0", Group: "sorted-set", Summary: "Counts the members of the intersection of sorted sets",
	},
}

var listCommands = []Command{
	{
		Name: "lpush", Arity: -3, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(push(left)), Traits: Pushes,
		Since: "1.0.0", Group: "list", Summary: "Prepends elements to a list",
	},
	{
		Name: "rpush", Arity: -3, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(push(right)), Traits: Pushes,
		Since: "1.0.0", Group: "list", Summary: "Appends elements to a list",
	},
	{
		Name: "lpushx", Arity: -3, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(pushIfExists(left)), Traits: Pushes,
		Since: "2.2.0", Group: "list", Summary: "Prepends elements if the list exists",
	},
	{
		Name: "rpushx", Arity: -3, Flags: Write | DenyOOM | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(pushIfExists(right)), Traits: Pushes,
		Since: "2.2.0", Group: "list", Summary: "Appends elements if the list exists",
	},
	{
		Name: "lpop", Arity: -2, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(popElements(left)), Traits: Removes | Pops, Undo: undoWith("lpush"),
		Since: "1.0.0", Group: "list", Summary: "Removes the first elements and returns them",
	},
	{
		Name: "rpop", Arity: -2, Flags: Write | Fast, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(popElements(right)), Traits: Removes | Pops, Undo: undoWith("rpush"),
		Since: "1.0.0", Group: "list", Summary: "Removes the last elements and returns them",
	},
	{
		Name: "lmpop", Arity: -4, Flags: Write | MovableKeys, Role: token.Write, FindKeys: popKeys,
		Transact: lmpop.run, Traits: Removes | Pops,
		Undo:  undoMultiPop,
		Since: "7.0.0", Group: "list",
		Summary: "Removes elements and returns them",
	},
	{
		Name: "llen", Arity: 2, Flags: ReadOnly | Fast, Role: token.Read, KeyArgs: oneKey,
		Apply: on(collection.List, countMembers),
		Since: "1.0.0", Group: "list", Summary: "Counts the elements",
	},
	{
		Name: "lrange", Arity: 4, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onList(lrange), Traits: MetersReply,
		Since: "1.0.0", Group: "list", Summary: "Returns a range of elements",
	},
	{
		Name: "lindex", Arity: 3, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onList(lindex),
		Since: "1.0.0", Group: "list", Summary: "Returns the element at an index",
	},
	{
		Name: "lpos", Arity: -3, Flags: ReadOnly, Role: token.Read, KeyArgs: oneKey,
		Apply: onList(lpos),
		Since: "6.0.6", Group: "list", Summary: "Returns the indexes of matching elements",
	},
	{
		Name: "lset", Arity: 4, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(lset),
		Since: "1.0.0", Group: "list", Summary: "Replaces the element at an index",
	},
	{
		Name: "linsert", Arity: 5, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(linsert), Traits: Pushes,
		Since: "2.2.0", Group: "list", Summary: "Inserts an element before or after another",
	},
	{
		Name: "lrem", Arity: 4, Flags: Write, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(lrem), Traits: Removes,
		Since: "1.0.0", Group: "list", Summary: "Removes matching elements",
	},
	{
		Name: "ltrim", Arity: 4, Flags: Write, Role: token.Write, KeyArgs: oneKey,
		Apply: onList(ltrim), Traits: Removes | Clears,
		Since: "1.0.0", Group: "list", Summary: "Removes the elements outside a range",
	},
	{
		Name: "lmove", Arity: 5, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: twoKeys,
		Transact: lmove, Traits: Pops | Pushes,
		Since: "6.2.0", Group: "list",
		Summary: "Moves an element to another list",
	},
	{
		Name: "rpoplpush", Arity: 3, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: twoKeys,
		Transact: lmove, Traits: Pops | Pushes,
		Since: "1.2.0", Group: "list",
		Summary: "Moves the last element to the front of another list",
	},
}

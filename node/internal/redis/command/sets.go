package command

import (
	"bytes"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// sadd executes SADD key member [member ...].
func sadd(c *members, args [][]byte) resp.Reply {
	var added []member
	for _, name := range args[2:] {
		if c.Find(name) < 0 {
			added = append(added, member{Name: name})
		}
	}
	return c.add(added...)
}

func smembers(c *members, _ [][]byte) resp.Reply { return namesReply(resp.Set, inSetOrder(c.all())) }

// spop executes SPOP key [count]. If an update is retried, it chooses again, and the client receives the
// choice of the attempt that commits.
func spop(c *members, args [][]byte) resp.Reply {
	count, problem := parsePopCount(args)
	if problem.Kind == resp.Error {
		return problem
	}
	positions := c.sample(count)
	popped := c.at(positions)
	c.removeAt(positions)
	if len(args) == 2 {
		return firstName(popped)
	}
	return namesReply(resp.Set, popped)
}

// smove executes SMOVE source destination member.
func smove(tx Tx, args [][]byte) resp.Reply {
	withMember := args[1:] // the member is at position 2, as in SADD
	if found := tx.Apply(sourceKey, exists, nil); isZeroOrError(found) {
		return found
	}
	if size := tx.Apply(destinationKey, onSet(countMembers), nil); size.Kind == resp.Error {
		return size
	}
	found := tx.Apply(sourceKey, onSet(lookUp(isPresent)), withMember)
	if isZeroOrError(found) || bytes.Equal(args[1], args[2]) {
		return found
	}
	// Unlike the removal, the addition needs free space.
	if added := tx.ApplyAs(Decodes, destinationKey, onSet(sadd), withMember); added.Kind == resp.Error {
		return added
	}
	return tx.Apply(sourceKey, onSet(removeMembers), withMember)
}

package command

import "github.com/protocol7/snakes/node/internal/redis/resp"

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

// smove executes SMOVE source destination member for a source that is also the destination.
func smove(c *members, args [][]byte) resp.Reply { return isPresent(c.Get(args[3])) }

package command

import (
	"time"

	"github.com/protocol7/snakes/node/redis/resp"
)

// Inspector is the state of a node as a script may see it. Its methods do not wait for other nodes,
// because other clients wait for the script.
type Inspector interface {
	Node
	Totals
	Channels
}

// Inspect executes a command of a script that only describes the node. It returns false for any
// other command.
func (c *Command) Inspect(node Inspector, args [][]byte) (resp.Reply, bool) {
	// As in Redis, a script does not wait. None of its writes has been stored yet.
	noReplicas := func(int, time.Duration) int { return 1 }
	switch c.Name {
	case "command":
		return Describe(args), true
	case "info":
		return formatInfo(infoSections(node, node, "standalone"), args), true
	case "pubsub":
		return describeChannels(node, args), true
	case "wait":
		return awaitReplicas(noReplicas, args[1], args[2]), true
	case "waitaof":
		return awaitSynced(noReplicas, 0, args), true
	}
	return resp.Reply{}, false
}

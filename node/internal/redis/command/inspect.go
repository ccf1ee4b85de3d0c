package command

import (
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Inspector is the state of a node as a script may see it. Its methods do not wait for other nodes,
// because other clients wait for the script.
type Inspector interface {
	Node() *Node
	Totals
	Channels
}

// The functions below are the InScript handlers of the commands that only describe the node.

func describeInScript(_ Inspector, args [][]byte) resp.Reply { return Describe(args) }

func infoInScript(node Inspector, args [][]byte) resp.Reply {
	return formatInfo(infoSections(node.Node(), node, "standalone"), args)
}

func pubSubInScript(node Inspector, args [][]byte) resp.Reply { return describeChannels(node, args) }

func waitInScript(_ Inspector, args [][]byte) resp.Reply {
	return awaitReplicas(noReplicas, args[1], args[2])
}

func waitAOFInScript(_ Inspector, args [][]byte) resp.Reply { return awaitSynced(noReplicas, 0, args) }

// noReplicas returns immediately. As in Redis, a script does not wait, and none of its writes has been stored yet.
func noReplicas(int, time.Duration) int { return 1 }

package command

import (
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
)

// PubSub implements the subscriptions of one connection, and PUBSUB within the scope of its token.
type PubSub interface {
	// Subscribe adds channels or patterns, and Unsubscribe removes them. Both send one reply per name
	// and return the last one. Without names, Unsubscribe removes all of the kind.
	Subscribe(kind pubsub.Kind, names [][]byte) resp.Reply
	Unsubscribe(kind pubsub.Kind, names [][]byte) resp.Reply
	// IsSubscribed reports whether the connection has any subscription.
	IsSubscribed() bool
	Channels
}

// Channels implements PUBSUB, for the cluster or for one node.
type Channels interface {
	// Count returns the number of subscribers of each channel.
	Count(kind pubsub.Kind, channels [][]byte) ([]int, error)
	// List returns the names that match pattern and have subscribers.
	List(kind pubsub.Kind, pattern []byte) ([]string, error)
}

// Subscriptions need only the monitor role for Sentinel events. The session requires the read role
// for other channels.
var pubSubCommands = []Command{
	{
		Name: "publish", Arity: 3, Flags: Fast, Role: token.Write,
		Publish: messageOf(pubsub.Channel),
		Since:   "2.0.0", Group: "pubsub", Summary: "Sends a message to the subscribers of a channel",
	},
	{
		Name: "spublish", Arity: 3, Flags: Fast, Role: token.Write,
		Publish: messageOf(pubsub.Shard),
		Since:   "7.0.0", Group: "pubsub", Summary: "Sends a message to the subscribers of a shard channel",
	},
	{
		Name: "subscribe", Arity: -2, Flags: NoScript | NoMulti, Role: token.Monitor,
		Handle: subscribe(pubsub.Channel), Barrier: true, Traits: subscribes,
		Since: "2.0.0", Group: "pubsub", Summary: "Subscribes to channels",
	},
	{
		Name: "psubscribe", Arity: -2, Flags: NoScript | NoMulti, Role: token.Monitor,
		Handle: subscribe(pubsub.Pattern), Barrier: true, Traits: subscribes,
		Since: "2.0.0", Group: "pubsub", Summary: "Subscribes to the channels that match patterns",
	},
	{
		Name: "ssubscribe", Arity: -2, Flags: NoScript | NoMulti, Role: token.Read,
		Handle: subscribe(pubsub.Shard), Barrier: true, Traits: subscribes,
		Since: "7.0.0", Group: "pubsub", Summary: "Subscribes to shard channels",
	},
	{
		Name: "unsubscribe", Arity: -1, Flags: NoScript | NoMulti, Role: token.Monitor,
		Handle: unsubscribe(pubsub.Channel), Barrier: true, Traits: subscribes,
		Since: "2.0.0", Group: "pubsub", Summary: "Cancels SUBSCRIBE",
	},
	{
		Name: "punsubscribe", Arity: -1, Flags: NoScript | NoMulti, Role: token.Monitor,
		Handle: unsubscribe(pubsub.Pattern), Barrier: true, Traits: subscribes,
		Since: "2.0.0", Group: "pubsub", Summary: "Cancels PSUBSCRIBE",
	},
	{
		Name: "sunsubscribe", Arity: -1, Flags: NoScript | NoMulti, Role: token.Monitor,
		Handle: unsubscribe(pubsub.Shard), Barrier: true, Traits: subscribes,
		Since: "7.0.0", Group: "pubsub", Summary: "Cancels SSUBSCRIBE",
	},
	{
		Name: "pubsub", Arity: -2, Role: token.Read,
		Handle: inspectPubSub, Barrier: true, InScript: pubSubInScript,
		Since: "2.8.0", Group: "pubsub", Summary: "Lists channels and counts subscribers across the cluster",
	},
}

// messageOf returns the Publish function of PUBLISH or SPUBLISH channel message.
func messageOf(kind pubsub.Kind) func([][]byte) pubsub.Message {
	return func(args [][]byte) pubsub.Message {
		return pubsub.Message{Kind: kind, Channel: string(args[1]), Payload: args[2]}
	}
}

// subscribe returns the handler of SUBSCRIBE channel [channel ...] or a variant.
func subscribe(kind pubsub.Kind) func(*Env, [][]byte) resp.Reply {
	return func(env *Env, args [][]byte) resp.Reply { return env.PubSub.Subscribe(kind, args[1:]) }
}

// unsubscribe returns the handler of UNSUBSCRIBE [channel ...] or a variant.
func unsubscribe(kind pubsub.Kind) func(*Env, [][]byte) resp.Reply {
	return func(env *Env, args [][]byte) resp.Reply { return env.PubSub.Unsubscribe(kind, args[1:]) }
}

// subscribedPong is the reply to PING on a RESP2 connection with subscriptions.
func subscribedPong(args [][]byte) resp.Reply {
	return resp.List(bulk("pong"), resp.Value(slices.Concat(args[1:]...)))
}

// inspectPubSub executes PUBSUB.
func inspectPubSub(env *Env, args [][]byte) resp.Reply { return describeChannels(env.PubSub, args) }

func describeChannels(hub Channels, args [][]byte) resp.Reply {
	subcommand := lowerName(args[1])
	rest := args[2:]
	kind := pubsub.Channel
	if strings.HasPrefix(subcommand, "shard") {
		kind = pubsub.Shard
	}
	switch subcommand {
	case "channels", "shardchannels":
		if len(rest) <= 1 {
			return listChannels(hub, kind, rest)
		}
	case "numsub", "shardnumsub":
		return countSubscribers(hub, kind, rest)
	case "numpat":
		if len(rest) == 0 {
			return countPatterns(hub)
		}
	case "help":
		return Help("PUBSUB", "CHANNELS [<pattern>]", "NUMPAT", "NUMSUB [<channel> ...]",
			"SHARDCHANNELS [<pattern>]", "SHARDNUMSUB [<shardchannel> ...]")
	default:
		return UnknownSubcommand(args)
	}
	return WrongArity("pubsub|" + subcommand)
}

func listChannels(hub Channels, kind pubsub.Kind, patterns [][]byte) resp.Reply {
	pattern := []byte("*")
	if len(patterns) > 0 {
		pattern = patterns[0]
	}
	names, err := hub.List(kind, pattern)
	if err != nil {
		return errreply.ForRead(err)
	}
	return resp.List(bulks(names...)...)
}

func countSubscribers(hub Channels, kind pubsub.Kind, channels [][]byte) resp.Reply {
	counts, err := hub.Count(kind, channels)
	if err != nil {
		return errreply.ForRead(err)
	}
	reply := resp.List()
	for i, count := range counts {
		reply.Items = append(reply.Items, resp.Value(channels[i]), resp.Number(int64(count)))
	}
	return reply
}

func countPatterns(hub Channels) resp.Reply {
	patterns, err := hub.List(pubsub.Pattern, []byte("*"))
	if err != nil {
		return errreply.ForRead(err)
	}
	return resp.Number(int64(len(patterns)))
}

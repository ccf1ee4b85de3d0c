package command

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
)

// The channels on which a node publishes a change of the master.
const (
	ChannelDown   = "+sdown"
	ChannelSwitch = "+switch-master"
)

// Purpose is what a client uses a connection for. A node serves both purposes on one port.
type Purpose uint8

const (
	// Undeclared means that the node infers the purpose from the commands.
	Undeclared Purpose = iota
	// ForSentinel means that the client looks for the master.
	ForSentinel
	// ForData means that the client uses keys and channels.
	ForData
)

// purposes holds the usernames that declare a purpose.
var purposes = map[string]Purpose{"snakes-sentinel": ForSentinel, "snakes-data": ForData}

// Sentinel is what a connection needs to serve a client that treats the node as a Redis Sentinel.
type Sentinel interface {
	// MasterName returns the name of the only master, which is the name of the cluster.
	MasterName() string
	// Master returns the member that clients should use. If this node cannot name one, Master closes the
	// connection and returns false, and the command must return the zero Reply.
	Master() (Peer, bool)
	// Sentinels returns the other members that support SENTINEL, and the size of a majority.
	Sentinels() (others []Peer, quorum int)
	// IsOnlySentinel reports whether the client has declared that purpose, or has sent SENTINEL and no
	// command that a real Sentinel lacks. CLIENT counts as such a command.
	IsOnlySentinel() bool
}

// Peer is a member of the cluster.
type Peer struct {
	// ID is the node id, and Address the HOST:PORT for clients.
	ID, Address string
	IsDown      bool
}

// HostPort returns the two parts of the address. An IPv6 address has no brackets.
func (p Peer) HostPort() (host, port string) {
	host, port, _ = net.SplitHostPort(p.Address) // membership has validated it
	return host, port
}

// runID returns the node id, padded to the 40 digits of a Redis run id.
func (p Peer) runID() string { return p.ID + "00000000" }

var sentinelCommands = []Command{
	{
		Name: "sentinel", Arity: -2, Flags: NoScript | NoMulti, Role: token.Monitor,
		Handle: sentinel, Barrier: true, Traits: WhileStopping | ForSentinels | NeedsConnection,
		HasSecret: setsPassword, Since: "2.8.4", Group: "sentinel", Summary: "Returns the node that clients should use",
	},
	{
		Name: "role", Arity: 1, Flags: NoScript | Fast, Role: token.Monitor,
		Handle: role, Traits: ForSentinels,
		Since: "2.8.12", Group: "server", Summary: "Reports that this node accepts writes",
	},
}

// serverMode returns redis_mode for INFO. StackExchange.Redis sends SENTINEL MASTERS on every
// connection, and then requires that Sentinels and masters report different modes.
func serverMode(s Sentinel) string {
	if s.IsOnlySentinel() {
		return "sentinel"
	}
	return "standalone"
}

// IsSentinel reports whether args, which may be empty, is a SENTINEL command.
func IsSentinel(args [][]byte) bool { return len(args) > 0 && isOption(args[0], "sentinel") }

// AuthPassword returns the password and true if args, which may be empty, is a valid AUTH command.
func AuthPassword(args [][]byte) ([]byte, bool) {
	if len(args) < 2 || len(args) > 3 || !isOption(args[0], "auth") {
		return nil, false
	}
	return args[len(args)-1], true
}

// sentinel executes the subcommands of SENTINEL that client libraries use for discovery.
func sentinel(env *Env, args [][]byte) resp.Reply {
	s := env.Sentinel
	subcommand := strings.ToLower(string(args[1]))
	withName := []string{"get-master-addr-by-name", "master", "sentinels", "replicas", "slaves"}
	takesName := slices.Contains(withName, subcommand)
	switch {
	case !(takesName && len(args) == 3 || subcommand == "masters" && len(args) == 2):
		return resp.Errorf("ERR unknown subcommand or wrong number of arguments for 'sentinel|%.40s'. "+
			"Supported subcommands are GET-MASTER-ADDR-BY-NAME, MASTER, MASTERS, REPLICAS and SENTINELS.",
			subcommand).Lacking(subcommandFeature(args))
	case takesName && string(args[2]) != s.MasterName():
		// Redis replies to GET-MASTER-ADDR-BY-NAME with nil, which would not reveal the cause.
		return resp.Errorf("ERR No such master with that name: the master name is the cluster name, '%s'",
			s.MasterName())
	}
	master, ok := s.Master()
	if !ok {
		return resp.Reply{}
	}
	switch subcommand {
	case "get-master-addr-by-name":
		host, port := master.HostPort()
		return resp.List(bulk(host), bulk(port))
	case "master":
		return describeMaster(s, master)
	case "masters":
		return resp.List(describeMaster(s, master))
	case "sentinels":
		return describeSentinels(s)
	}
	// Every node replies to ROLE with "master", and libraries reject a replica that does.
	return resp.List()
}

func describeMaster(s Sentinel, master Peer) resp.Reply {
	others, quorum := s.Sentinels()
	return describePeer(master, s.MasterName(), "master", "role-reported", "master",
		"num-slaves", "0", "num-other-sentinels", strconv.Itoa(len(others)), "quorum", strconv.Itoa(quorum))
}

func describeSentinels(s Sentinel) resp.Reply {
	others, _ := s.Sentinels()
	reply := resp.List()
	for _, p := range others {
		flags := "sentinel"
		if p.IsDown {
			flags = "s_down,sentinel"
		}
		reply.Items = append(reply.Items, describePeer(p, p.runID(), flags))
	}
	return reply
}

// describePeer returns the fields that all instances have, followed by more names and values.
func describePeer(p Peer, name, flags string, more ...string) resp.Reply {
	host, port := p.HostPort()
	common := []string{"name", name, "ip", host, "port", port, "runid", p.runID(), "flags", flags}
	return resp.Reply{Kind: resp.Map, Items: bulks(append(common, more...)...)}
}

// role executes ROLE. Every node accepts writes, so each one is a master without replicas.
func role(*Env, [][]byte) resp.Reply { return resp.List(bulk("master"), resp.Number(0), resp.List()) }

package command

import (
	"iter"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/keyevents"
	"github.com/protocol7/snakes/node/token"
)

// Env is everything that a handler can reach. Each connection has its own.
type Env struct {
	Client      *Client
	Session     Session
	Transaction Transaction
	Node        *Node
	Sentinel    Sentinel
	PubSub      PubSub
	Activity    Activity
}

// Client holds the identity and the settings of a connection.
type Client struct {
	ID              int64
	Addr, LocalAddr string
	Connected       time.Time
	Settings
}

// Settings is the part of [Client] that commands change and RESET restores.
type Settings struct {
	// Grant is what the connection's token permits. It is zero without a valid token, and has the write
	// role if the node has no tokens.
	Grant token.Grant
	// Protocol is the RESP version, 2 or 3.
	Protocol int
	Database int
	// LacksDatabase is set while the client has asked for a database that it did not get; see [Client.BeginSelect].
	LacksDatabase bool
	// Name is set by CLIENT SETNAME, Library and LibraryVersion by CLIENT SETINFO.
	Name, Library, LibraryVersion string
	// LocalReads is set by READONLY.
	LocalReads bool
	// Muted and SkipNext are set by CLIENT REPLY.
	Muted, SkipNext bool
	// HasOpted is set by CLIENT CACHING.
	HasOpted bool
	// Purpose is set by the username in AUTH or HELLO.
	Purpose Purpose
	// HasRunCommand is false during the first command.
	HasRunCommand bool
}

// Session performs operations on behalf of one connection.
type Session interface {
	// Authenticate gives the connection the role of a token. It accepts any password if the node has
	// no tokens.
	Authenticate(password []byte) error
	// CheckAuthenticated returns an error if the node has tokens and the connection has no valid one.
	CheckAuthenticated() error
	// Reset restores the state of a new connection.
	Reset()
	// Quit closes the connection after the pending replies.
	Quit()
	// Database returns the selected database.
	Database() Database
	// MaxValue returns the maximum size of a value.
	MaxValue() int64
	// Flush deletes the keys of the selected database, or of all databases.
	Flush(all bool) error
	// TypesOf returns the reply to TYPE for each name. Only a barrier may call it.
	TypesOf(names [][]byte) []resp.Reply
	// Script executes SCRIPT.
	Script(args [][]byte) resp.Reply
	// ReserveReply ensures that there are n bytes of memory for the reply that is being built.
	ReserveReply(n int64) error
	// KeyEvents returns notify-keyspace-events for the connection's scope, and EnableKeyEvents changes
	// it. See keyevents.Notifier.
	KeyEvents() keyevents.Flags
	EnableKeyEvents(keyevents.Flags) error
	// Tracking returns the options of client-side caching, and Track changes them.
	Tracking() TrackingOptions
	Track(TrackingOptions) error
	// AwaitCopies waits until need nodes have the connection's writes or the timeout expires, and
	// returns how many nodes have it.
	AwaitCopies(need int, timeout time.Duration) int
}

// Transaction implements MULTI, EXEC, DISCARD, WATCH and UNWATCH for one connection.
type Transaction interface {
	Multi() resp.Reply
	Exec() resp.Reply
	Discard() resp.Reply
	Watch(names [][]byte) resp.Reply
	Unwatch() resp.Reply
}

// Database lists the keys of one database. A nil pattern matches every key.
type Database interface {
	// Size returns the number of keys on this node.
	Size() int64
	// RandomKey returns a key on this node, or nil if there is none.
	RandomKey() ([]byte, error)
	// Scan returns about count keys and the next cursor. Cursor 0 is both the start and the end.
	Scan(cursor uint64, pattern []byte, count int) (next uint64, names [][]byte, err error)
	// Keys yields all matching keys, one page at a time. It stops after an error.
	Keys(pattern []byte) iter.Seq2[[][]byte, error]
}

// Node describes the node to which the client is connected. All connections share it.
type Node struct {
	Version   string
	Port      int
	Started   time.Time
	HasTokens bool

	// Name returns the name of the node, and Members the number of live members.
	Name    func() string
	Members func() int
	// Ready returns why clients should use another node, or nil.
	Ready func() error
}

package redis

import (
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/transport"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
)

// ServeOutside serves a connection to a node that is in no cluster, for example while it loads its data.
// It replies with err and closes c, without blocking the caller. lookupToken is nil without tokens.
//
// Some libraries treat an error from a Sentinel as final instead of trying the next one. SENTINEL
// therefore gets no reply, and an AUTH before it succeeds if the token may be valid. The same applies to
// subscriptions, which libraries repeat only after a disconnect. No command is executed in any case.
func ServeOutside(c *clientconn.Conn, err error, lookupToken func(text string) token.Grant) {
	go func() { // ends after lateLifetime and the time for the client to disconnect
		_ = c.SetReadDeadline(time.Now().Add(lateLifetime)) // fails only on a closed connection
		in := resp.NewReader(c, resp.Limits{Value: resp.SmallWord, Command: resp.SmallWord})
		in.Stranger = true
		args := readCommand(in)
		password, isAuth := command.AuthPassword(args)
		text := string(password)
		if isAuth && lookupToken != nil && (token.LooksStored(text) || lookupToken(text).Role != token.None) {
			_, _ = c.Write(resp.Append(nil, resp.OK, 2)) // fails if the client has disconnected
			args = readCommand(in)
		}
		if command.IsSentinel(args) || isSubscription(args) {
			time.Sleep(hangUpDelay)
			_ = c.Close() // there is no reply that a reset could discard
			return
		}
		transport.Refuse(c, errreply.ForRead(err))
	}()
}

func isSubscription(args [][]byte) bool {
	if len(args) == 0 {
		return false
	}
	cmd, found := command.Find(args[0])
	return found && cmd.Group == "pubsub" && cmd.Has(command.WhileSubscribed)
}

// readCommand returns the next command, or nil after any error.
func readCommand(in *resp.Reader) [][]byte {
	for {
		if args, err := in.Next(); args != nil || err != nil || in.Fill() != nil {
			return args
		}
	}
}

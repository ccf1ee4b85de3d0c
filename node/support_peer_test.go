package node

import (
	"context"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/cluster/peer"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/replication/version"
)

// These are the ids of the partial nodes in these tests.
const (
	idLone  = "0000000000000000000000000000000a"
	idOther = "0000000000000000000000000000000b"
)

// idleRoster is an empty roster that accepts and ignores every update.
type idleRoster struct{}

func (idleRoster) Stamp() string                                 { return "s1" }
func (idleRoster) State() []byte                                 { return nil }
func (idleRoster) Merge([]byte) error                            { return nil }
func (idleRoster) Rejected(error)                                {}
func (idleRoster) Admit(context.Context, membership.Hello) error { return nil }
func (idleRoster) HandleMessage(context.Context, membership.Hello, []byte) ([]byte, error) {
	return nil, membership.ErrBadMessage
}

// newAsking returns a peer client that identifies itself as node id, at the address that from
// returns.
func newAsking(id string, from func() string, addresses func(id string) (string, bool), identity *secret.Identity, log io.Writer) *peer.Client {
	return peer.NewClient(peer.ClientConfig{
		Hello:     func() membership.Hello { return membership.Hello{ID: id, ClusterID: "c1", Address: from(), Origin: 1} },
		Addresses: addresses, Roster: idleRoster{}, Clock: version.NewClock(nil, version.Timestamp{}), Identity: identity,
		MaxQueuedBytes: 64 << 20, BodyMemory: backpressure.NewLimiter(128 << 20), Logger: hclog.New(&hclog.LoggerOptions{Output: log}),
	})
}

// numbered returns the n-th version of one origin.
func numbered(n uint64) version.Version {
	return version.Version{
		Wall: time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC).UnixNano(), Origin: 0xabc, Counter: n,
	}
}

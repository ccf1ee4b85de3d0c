//go:build e2e || system

package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// tokenClients write through every node over both protocols, with one token.
type tokenClients struct {
	client.CreatedToken
	t *testing.T
	// isRevoking is set before the revocation starts, and isRevoked after it has returned.
	isRevoking, isRevoked atomic.Bool
	// outcomes has the last outcome for each client.
	outcomes map[string]*atomic.Value
	stops    []func()
}

const (
	tokenAccepted = "accepted"
	tokenRejected = "rejected"
)

// startTokenClients creates a token through the first node, and starts its clients.
func startTokenClients(t *testing.T, c *cluster.Cluster, database int) *tokenClients {
	k := &tokenClients{t: t, outcomes: make(map[string]*atomic.Value)}
	response := c.Node(0).Retry("POST", fmt.Sprint("/-/tokens?name=app&db=", database), "")
	cluster.Must(t, response.Expect(201))
	cluster.Must(t, json.Unmarshal([]byte(response.Body), &k.CreatedToken))
	for _, n := range c.Nodes() {
		k.start(n.Name+" over HTTP", func() string {
			r := n.Do("PUT", fmt.Sprintf("/%d/%s", database, n.Name), "v", "Authorization: Bearer "+k.Token)
			switch r.Status {
			case 201:
				return tokenAccepted
			case 401:
				return tokenRejected
			}
			return r.String()
		})
		k.start(n.Name+" over Redis", k.newRedisWriter(n))
	}
	t.Cleanup(k.stop)
	return k
}

// newRedisWriter returns a function that writes on a connection, which it keeps until an error.
func (k *tokenClients) newRedisWriter(n *cluster.Node) func() string {
	var conn *redis.Conn
	write := func() error {
		if conn == nil {
			raw, err := n.Dial(k.t.Context(), "tcp", n.Addr())
			if err != nil {
				return err
			}
			context.AfterFunc(k.t.Context(), func() { raw.Close() })
			conn = redis.NewConn(raw)
			if _, err := conn.Do("AUTH", k.Token); err != nil {
				return err
			}
		}
		_, err := conn.Do("INCR", "count"+n.Name)
		return err
	}
	return func() string {
		err := write()
		if err == nil {
			return tokenAccepted
		}
		if conn != nil {
			conn.Close()
			conn = nil
		}
		if e, ok := errors.AsType[redis.ServerError](err); ok && (e.Code() == "NOAUTH" || e.Code() == "WRONGPASS") {
			return tokenRejected
		}
		return err.Error()
	}
}

func (k *tokenClients) start(name string, write func() string) {
	last := new(atomic.Value)
	k.outcomes[name] = last
	k.stops = append(k.stops, cluster.Repeat(20*time.Millisecond, func() {
		wasRevoked := k.isRevoked.Load()
		outcome := write()
		switch previous := last.Swap(outcome); {
		case outcome == tokenAccepted && wasRevoked:
			k.t.Errorf("%s accepted a write after its token was revoked", name)
		case outcome == tokenRejected && !k.isRevoking.Load() && previous != outcome:
			k.t.Errorf("%s rejected a valid token", name)
		}
	}))
}

func (k *tokenClients) stop() {
	for _, stop := range k.stops {
		stop()
	}
	k.stops = nil
}

func (k *tokenClients) await(want string) {
	cluster.Await(k.t, 2*time.Minute, "the token to be "+want+" everywhere", func() error {
		for name, last := range k.outcomes {
			if got := last.Load(); got != want {
				return fmt.Errorf("%s: %v", name, got)
			}
		}
		return nil
	})
}

// revoke revokes the token through n. A retry after an unknown outcome finds no match.
func (k *tokenClients) revoke(n *cluster.Node) {
	k.isRevoking.Store(true)
	if r := n.Retry("DELETE", "/-/tokens?id="+k.ID, ""); r.Status != 404 {
		cluster.Must(k.t, r.Expect(200))
	}
	k.isRevoked.Store(true)
}

// testStoredTokens runs the member with the faults on the given binary, or on this release if that is empty.
func testStoredTokens(t *testing.T, binary string) {
	c := cluster.New(t, cluster.Options{
		Nodes: 3, Network: cluster.Namespaces, Secret: true, Password: true, Args: append(databaseFlags(binary, "1-2"), "--keys", "any"),
	})
	c.Node(2).Binary = binary
	c.Start()
	join := []string{"--join", c.Node(0).Addr()}
	victims := []*cluster.Node{c.Node(2), c.AddNode("--replica")}
	each := func(do func(*cluster.Node)) func() {
		return func() {
			for _, n := range victims {
				do(n)
			}
		}
	}
	start := each(func(n *cluster.Node) { n.Start(join...) })
	current := startTokenClients(t, c, 2)
	victims[1].Start(join...)
	current.await(tokenAccepted)
	for round, fault := range []struct {
		name       string
		begin, end func()
	}{
		{"killed", each((*cluster.Node).Kill), start},
		{"paused", each((*cluster.Node).Freeze), each((*cluster.Node).Thaw)},
		{"partitioned", func() { c.Cut([]int{0, 1}, []int{2, 3}) }, c.Heal},
		{"partitioned only from the coordinator", func() { c.Cut([]int{0}, []int{2, 3}) }, c.Heal},
		{"replaced", each(func(n *cluster.Node) {
			n.Kill()
			n.Wipe()
		}), start},
	} {
		t.Log(fault.name)
		fault.begin()
		for batch := range 3 {
			var puts strings.Builder
			for i := range 1000 {
				fmt.Fprintf(&puts, `{"put":"--%d.%d","value":"v"}`, batch, i) // they sort before the record
			}
			cluster.Must(t, c.Node(0).Retry("POST", "/-/batch", puts.String()).Expect(200))
		}
		next := startTokenClients(t, c, 1+round%2)
		if !slices.Contains(next.Unconfirmed, victims[0].Name) || !slices.Contains(next.Unconfirmed, victims[1].Name) {
			t.Errorf("got the unconfirmed nodes %q, want both with the fault", next.Unconfirmed)
		}
		resize := fmt.Sprintf("/-/tokens?id=%s&max-size=%dGiB&force=1", next.ID, 1+round)
		cluster.Must(t, c.Node(0).Retry("PUT", resize, "").Expect(200))
		current.revoke(c.Node(0))
		fault.end()
		current.await(tokenRejected)
		current.stop()
		next.await(tokenAccepted)
		for _, n := range victims {
			view := n.Retry("GET", "/-/members", "", "Authorization: Bearer "+next.Token)
			if !strings.Contains(view.Body, fmt.Sprintf(`"max_size":"%dGiB"`, 1+round)) {
				t.Errorf("%s has missed the new size limit: %s", n, view)
			}
		}
		current = next
	}

	t.Log("recovered by force")
	c.AwaitConverged(2 * time.Minute)
	current.stop()
	survivor := c.Node(0)
	for _, n := range c.Nodes()[1:] {
		n.Kill()
	}
	c.AwaitState(time.Minute, "failed", c.Node(1))
	c.Await(time.Minute, "the removal of the lost members", func() error {
		members, err := survivor.Members()
		args := []string{"forget", "--force", "--yes"}
		for _, m := range members.Members {
			if m.Name != survivor.Name {
				args = append(args, m.ID)
			}
		}
		output, forgetErr := survivor.Exec(cluster.Binary(t), args...)
		if forgetErr == nil && !strings.Contains(output, "can undo the recent revocation") {
			t.Errorf("forget --force does not warn about tokens: %s", output)
		}
		return errors.Join(err, forgetErr)
	})
	cluster.Must(t, survivor.Retry("GET", "/1/n0", "", "Authorization: Bearer "+current.Token).Expect(200))
}

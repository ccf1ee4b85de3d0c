//go:build e2e || system

package faults

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// keyLife has the positions of the requests for a key in the order of events. A key is created only once.
type keyLife struct{ created, deleting, deleted uint64 }

const never = math.MaxUint64

// scanClients write short-lived keys through one node, and scan them through all nodes.
type scanClients struct {
	t             *testing.T
	nodes         []*cluster.Node
	home          atomic.Pointer[cluster.Node] // of the writers
	events        atomic.Uint64
	writes, scans atomic.Int64 // count successes

	mu    sync.Mutex // guards lives
	lives map[string]keyLife
}

// redisCaller sends commands to any node, and keeps each connection until an error. It is not safe for concurrent use.
type redisCaller map[*cluster.Node]net.Conn

func (c redisCaller) call(t *testing.T, n *cluster.Node, args ...string) (reply []string, err error) {
	const timeout = time.Second
	if c[n] == nil {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		conn, err := n.Dial(ctx, "tcp", n.Addr())
		if err != nil {
			return nil, err
		}
		context.AfterFunc(t.Context(), func() { conn.Close() })
		c[n] = conn
	}
	conn := c[n]
	if err = conn.SetDeadline(time.Now().Add(timeout)); err == nil {
		_, err = conn.Write(redis.AppendCommand(nil, args...))
	}
	if err == nil {
		reply, err = redis.NewReader(bufio.NewReader(conn)).ReadStrings(redis.Limit{Item: 1 << 10, Total: 1 << 24})
	}
	if err != nil {
		conn.Close()
		delete(c, n)
	}
	return reply, err
}

func (s *scanClients) update(key string, change func(*keyLife)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, found := s.lives[key]
	if !found {
		l = keyLife{never, never, never}
	}
	change(&l)
	s.lives[key] = l
}

// newWriter returns a function that creates, overwrites or deletes a key.
func (s *scanClients) newWriter() func() {
	caller := make(redisCaller)
	var own []string
	succeeds := func(args ...string) bool {
		_, err := caller.call(s.t, s.home.Load(), args...)
		if err == nil {
			s.writes.Add(1)
		}
		return err == nil
	}
	return func() {
		switch i := rand.IntN(40); {
		case i >= len(own):
			key := fmt.Sprintf("key:%02d:%d", rand.IntN(100), s.events.Add(1))
			if rand.IntN(50) == 0 {
				key += strings.Repeat("x", 300) // the whole name has a record of its own
			}
			s.update(key, func(*keyLife) {})
			if succeeds("SET", key, "new") {
				s.update(key, func(l *keyLife) { l.created = s.events.Add(1) })
				own = append(own, key)
			}
		case rand.IntN(2) == 0:
			succeeds("SET", own[i], "changed", "XX")
		default:
			s.update(own[i], func(l *keyLife) { l.deleting = min(l.deleting, s.events.Add(1)) })
			if succeeds("DEL", own[i]) {
				s.update(own[i], func(l *keyLife) { l.deleted = s.events.Add(1) })
				own = append(own[:i], own[i+1:]...)
			}
		}
	}
}

// newScanner returns a function that checks one KEYS, or one SCAN whose calls go to random nodes.
func (s *scanClients) newScanner() func() {
	caller := make(redisCaller)
	anyNode := func() *cluster.Node { return s.nodes[rand.IntN(len(s.nodes))] }
	return func() {
		began := s.events.Add(1)
		if rand.IntN(3) == 0 {
			if keys, err := caller.call(s.t, anyNode(), "KEYS", "key:*"); err == nil {
				s.check(keys, began)
			}
			return
		}
		var keys []string
		count := strconv.Itoa(5 + rand.IntN(30))
		for cursor, failures := "0", 0; failures < 5; {
			reply, err := caller.call(s.t, anyNode(), "SCAN", cursor, "COUNT", count)
			if err != nil {
				failures++
				continue
			}
			keys = append(keys, reply[1:]...)
			if cursor = reply[0]; cursor == "0" {
				s.check(keys, began)
				return
			}
		}
	}
}

func (s *scanClients) check(keys []string, began uint64) {
	ended := s.events.Add(1)
	s.mu.Lock()
	lives := maps.Clone(s.lives)
	s.mu.Unlock()
	listed := make(map[string]bool)
	for _, key := range keys {
		listed[key] = true
	}
	for key, l := range lives {
		switch {
		case listed[key] && l.deleted < began:
			s.t.Errorf("a scan returned %s, which was deleted before it began", key)
		case !listed[key] && l.created < began && l.deleting > ended:
			s.t.Errorf("a scan missed %s, which existed throughout", key)
		}
	}
	s.scans.Add(1)
}

// awaitProgress waits for enough writes to make their node the owner, and for some scans beside them.
func (s *scanClients) awaitProgress(scans int64) {
	writes := s.writes.Load() + 100
	scans += s.scans.Load()
	cluster.Await(s.t, 2*time.Minute, "writes and scans", func() error {
		if s.writes.Load() < writes || s.scans.Load() < scans {
			return fmt.Errorf("got %d of %d writes and %d of %d scans", s.writes.Load(), writes, s.scans.Load(), scans)
		}
		return nil
	})
}

// databaseFlags returns the flags that a cluster needs for some databases if one member runs the previous release.
// There are none if that binary is empty.
func databaseFlags(previous, numbers string) []string {
	if previous == "" {
		return nil
	}
	return []string{"--atomic-db", numbers}
}

// testScans makes each member in turn the owner of a database, and then lets it fail. The last member runs
// the given binary, or this release if that is empty.
func testScans(t *testing.T, binary string) {
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces, Secret: true, Args: databaseFlags(binary, "0")})
	c.Node(2).Binary = binary
	c.Start()
	join := []string{"--join", c.Node(0).Addr(), "--join", c.Node(1).Addr()}
	c.AddNode("--replica").Start(join...)
	s := &scanClients{t: t, nodes: c.Nodes(), lives: make(map[string]keyLife)}
	s.home.Store(c.Node(0))
	for _, client := range []func(){s.newWriter(), s.newWriter(), s.newWriter(), s.newScanner(), s.newScanner()} {
		t.Cleanup(cluster.Repeat(5*time.Millisecond, client))
	}
	for i, fault := range []struct{ begin, end func() }{
		{c.Node(0).Freeze, c.Node(0).Thaw},
		{func() { c.Cut([]int{1}, []int{0, 2, 3}) }, c.Heal},
		{c.Node(2).Kill, func() { c.Node(2).Start(join...) }},
	} {
		s.awaitProgress(30)
		fault.begin()
		s.home.Store(c.Node((i + 1) % members))
		s.awaitProgress(3)
		fault.end()
	}
	s.awaitProgress(30)
	s.home.Store(c.Node(members)) // the replica forwards its writes to a member
	s.awaitProgress(30)
}

package script

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const sharedSource = "return(7)"

var sharedHash = hashOf([]byte(sharedSource))

// testCluster connects three engines. It must be used in a synctest bubble.
type testCluster struct {
	engines  [3]*Engine
	requests atomic.Int64
	distance time.Duration
	// delay is the time until a request reaches a node.
	delay func(to int, request []byte) time.Duration
}

func withCluster(t *testing.T, test func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := new(testCluster)
		c.delay = func(int, []byte) time.Duration { return c.distance }
		for i := range c.engines {
			c.engines[i] = New(Config{Peers: Peers{
				List:     func() []string { return slices.Delete([]string{"0", "1", "2"}, i, i+1) },
				Distance: func(string) time.Duration { return c.distance },
				Send:     c.send,
			}})
		}
		test(t, c)
		time.Sleep(2 * peerTimeout) // lets pending requests finish, on the fake clock
	})
}

func (c *testCluster) send(ctx context.Context, id string, request []byte) ([]byte, error) {
	c.requests.Add(1)
	to, _ := strconv.Atoi(id)
	select {
	case <-time.After(c.delay(to, request)):
		return c.engines[to].HandlePeer(request)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *testCluster) script(node int, args string) resp.Reply {
	return c.engines[node].Script(context.Background(), bytes.Fields([]byte("script "+args)))
}

func (c *testCluster) finds(node int, hash string, misses *Misses) bool {
	call, _ := c.engines[node].Parse(context.Background(), bytes.Fields([]byte("evalsha "+hash+" 0")), misses)
	return call != nil
}

func TestAPipelineSearchesOnceForAnUnknownHash(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		var misses Misses
		for range 100 {
			if c.finds(0, sharedHash, &misses) || c.finds(0, "nonsense", new(Misses)) {
				t.Fatal("found an unknown script")
			}
		}
		if got := c.requests.Load(); got != 2 {
			t.Errorf("got %d requests, want one for each peer", got)
		}
		c.script(1, "load "+sharedSource)
		misses.Advance(1)
		if !c.finds(0, sharedHash, &misses) {
			t.Error("the miss applies to a command that arrived later")
		}
	})
}

func TestAFrozenPeerDelaysOnlyTheFirstMiss(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		started := time.Now()
		c.delay = func(to int, _ []byte) time.Duration {
			if to == 2 && time.Since(started) < peerTimeout {
				return time.Hour
			}
			return 0
		}
		c.script(1, "load "+sharedSource)
		if !c.finds(0, sharedHash, new(Misses)) || time.Since(started) > 0 {
			t.Errorf("the script of a live peer is missing, or took %v", time.Since(started))
		}
		for i := range byte(100) {
			c.finds(0, hashOf([]byte{i}), new(Misses))
		}
		if took := time.Since(started); took > peerPatience {
			t.Errorf("100 misses took %v, want at most %v", took, peerPatience)
		}
		time.Sleep(peerTimeout) // advances the fake clock past the timeout of pending requests
		c.script(2, "load return(8)")
		if !c.finds(0, hashOf([]byte("return(8)")), new(Misses)) {
			t.Error("the peer is still skipped after it has recovered")
		}
	})
}

func TestManyClientsShareTheSearchOfDistantPeers(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		c.distance = 2 * peerPatience
		c.script(1, "load "+sharedSource)
		var clients sync.WaitGroup
		for range 200 {
			clients.Go(func() {
				if !c.finds(0, sharedHash, new(Misses)) {
					t.Error("the script is missing")
				}
			})
		}
		clients.Wait()
		if got := c.requests.Load(); got > 4*maxQueries {
			t.Errorf("got %d requests, want at most %d", got, 4*maxQueries)
		}
	})
}

func TestAScriptThatIsFetchedDuringAFlushDoesNotSurviveIt(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		c.delay = func(to int, request []byte) time.Duration {
			if to == 2 && request[0] == requestFlush {
				return peerPatience / 2
			}
			return 0
		}
		c.script(2, "load "+sharedSource)
		var flush sync.WaitGroup
		flush.Go(func() { c.script(0, "flush") })
		synctest.Wait()
		if !c.finds(1, sharedHash, new(Misses)) {
			t.Error("the flush has reached node 2 too early for this test")
		}
		flush.Wait()
		if c.finds(1, sharedHash, new(Misses)) {
			t.Error("the script has survived the flush")
		}
	})
}

func FuzzHandlePeer(f *testing.F) {
	f.Add([]byte("s" + sharedHash))
	f.Add([]byte("e" + sharedHash + sharedHash))
	f.Add([]byte{})
	e := New(Config{})
	f.Fuzz(func(t *testing.T, request []byte) {
		if response, _ := e.HandlePeer(request); slices.Contains(response, 1) {
			t.Errorf("%q finds a script in an empty cache", request)
		}
	})
}

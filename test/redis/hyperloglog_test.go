//go:build e2e

package redis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// The templates neither read nor edit the bytes of a counter, for the reasons in testdata/differences.txt.
var (
	counterSyntax = []string{
		"PFADD <key> <value>|_ <integer>|_ <float>|_", "PFADD <key> <integer> <index>", "PFCOUNT <key>",
		"PFCOUNT <key> <key> <key>|_", "PFCOUNT <key> <same>", "DEL|TYPE|PERSIST|PEXPIRETIME <key>",
		"PEXPIREAT <key> <unixMilliseconds>", "SET <key> <value> NX", "SADD <key> <value>", "DEL <key>",
	}
	mergeSyntax = []string{"PFMERGE <key> <key>|_ <key>|_", "PFMERGE <key> <key>"}
)

// addRandom returns a PFADD of random binary elements.
func (g *generator) addRandom(key string, count int) request {
	r := request{"PFADD", key}
	for range count {
		element := make([]byte, g.IntN(30))
		for i := range element {
			element[i] = byte(g.Uint32())
		}
		r = append(r, string(element))
	}
	return r
}

// onCounters returns requests on HyperLogLogs, which grow from empty through sparse to dense.
func (g *generator) onCounters() []request {
	key := g.pick(keys...)
	switch g.IntN(10) {
	case 0, 1, 2:
		return []request{g.addRandom(key, g.IntN(2<<g.IntN(13))), {"PFCOUNT", key}}
	case 3:
		pipeline := g.transaction()
		if pipeline[0][0] == "WATCH" { // Valkey must not cache a count while the key is watched.
			pipeline = slices.Insert(pipeline, 0, request{"PFCOUNT", pipeline[0][1]})
		}
		return pipeline
	case 4:
		return g.scriptWithCommands()
	case 5:
		return []request{g.command(), g.command(), g.command()}
	}
	return []request{g.command()}
}

// withoutReadOnlyScripts replaces EVAL_RO, in which Valkey rejects PFCOUNT.
func withoutReadOnlyScripts(pipeline []request) []request {
	for _, r := range pipeline {
		if r[0] == "EVAL_RO" {
			r[0] = "EVAL"
		}
	}
	return pipeline
}

// compareCounters compares the count and expiry time of each key. It also has Valkey decode the value that snakes
// has stored, and compares all registers with those of Valkey's own value.
func (p *pair) compareCounters() {
	p.t.Helper()
	for _, key := range keys {
		p.compare([]request{{"TYPE", key}, {"PFCOUNT", key}, {"PEXPIRETIME", key}})
		value := p.snakes.send([]request{{"GET", key}})[0].Text
		if !strings.HasPrefix(value, "HYLL") {
			continue
		}
		// PFDEBUG makes a counter dense, so it gets a copy.
		const differingRegister = `
			redis.call('set', 'theirs', ARGV[1])
			redis.call('copy', KEYS[1], 'own')
			local theirs, own = redis.call('pfdebug', 'getreg', 'theirs'), redis.call('pfdebug', 'getreg', 'own')
			redis.call('del', 'theirs', 'own')
			for i = 1, #own do
				if theirs[i] ~= own[i] then return i end
			end
			return 'none of ' .. #own`
		if got := mustSend(p.valkey, request{"EVAL", differingRegister, "1", key, value})[0]; got.Text != "none of 16384" {
			p.t.Fatalf("RAPID_SEED=%d: %q differs in register %s", cluster.Seed(), key, got)
		}
	}
}

func TestDifferentialOnHyperLogLogs(t *testing.T) {
	t.Parallel()
	valkey := startValkey(t)
	n := cluster.Start(t, 1).Node(0)
	t.Run("invalid values", func(t *testing.T) {
		p := connectPair(t, n.Addr(), valkey, 2, 1)
		const header = "HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80"
		for _, value := range []string{"", "HYLL", header, header + "\x00", "HYLL\x00" + header[5:], "HYLL\x02" + header[5:]} {
			p.compare([]request{
				{"SET", "a", value},
				{"PFCOUNT", "a"},
				{"PFCOUNT", "b", "a"},
				{"PFADD", "a", "x"},
				{"PFMERGE", "a", "b"},
				{"PFMERGE", "b", "a"},
				{"MGET", "a", "b"},
			})
		}
	})
	for _, protocol := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", protocol), func(t *testing.T) {
			t.Parallel()
			database := protocol
			g := &generator{Rand: rand.New(rand.NewPCG(cluster.Seed(), uint64(database)))}
			g.syntax = slices.Concat(counterSyntax, mergeSyntax)
			p := connectPair(t, n.Addr(), valkey, protocol, database)
			for range 20 {
				for range 20 {
					p.compare(withoutReadOnlyScripts(g.onCounters()))
				}
				p.compareCounters()
			}
		})
	}
}

func TestHyperLogLogsMoveBothWays(t *testing.T) {
	t.Parallel()
	valkey := startValkey(t)
	n := cluster.Start(t, 1).Node(0)
	g := &generator{Rand: rand.New(rand.NewPCG(cluster.Seed(), 0))}
	source := openDatabase(t, valkey, "1")
	names := []string{"dense", "counted", "sparse"}
	replies := mustSend(source,
		g.addRandom("dense", 20_000), g.addRandom("counted", 5000), g.addRandom("sparse", 50),
		request{"PFCOUNT", "counted"}, request{"EXPIRE", "dense", "3600"}, request{"STRLEN", "dense"})
	if got := replies[len(replies)-1].Text; got != "12304" {
		t.Fatalf("the dense counter has %s bytes", got)
	}
	const database = "2"
	expectImport(t, n, []string{"redis://" + valkey + "/1", "--database", database}, 0, "imported 3 keys")
	p := &pair{t: t, snakes: openDatabase(t, n.Addr(), database), valkey: openDatabase(t, valkey, database)}
	expectSameKeys(t, source, p.snakes, names...)
	mustSend(p.snakes, request{"PFCOUNT", "dense"}, request{"PFCOUNT", "sparse"})
	expectCommand(t, n, []string{"export", "redis://" + valkey + "/" + database}, 0)
	expectSameKeys(t, source, p.valkey, names...)

	// Both servers continue the counters, and then Valkey continues those that snakes has changed.
	for range 2 {
		for _, name := range names {
			p.compare([]request{{"PFCOUNT", name}, g.addRandom(name, 500), {"PFCOUNT", name}})
		}
		expectCommand(t, n, []string{"export", "redis://" + valkey + "/" + database}, 0)
	}
}

func TestConcurrentPFAddsThroughAllNodesLoseNoElement(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, 3)
	const database = "1"
	all := request{"PFADD", "expected"}
	var clients sync.WaitGroup
	for i, n := range nodes.Nodes() {
		var adds []request
		for j := range 20 {
			element := strconv.Itoa(100*i + j)
			adds = append(adds, request{"PFADD", "shared", element})
			all = append(all, element)
		}
		c := openDatabase(t, n.Addr(), database)
		clients.Go(func() {
			for _, add := range adds {
				reply := c.send([]request{add})[0]
				for attempt := 0; reply.Kind == '-' && attempt < 5; attempt++ { // PFADD is idempotent
					reply = c.send([]request{add})[0]
				}
				if reply.Kind == '-' {
					t.Errorf("%s: %s", add, reply)
				}
			}
		})
	}
	clients.Wait()
	c := openDatabase(t, nodes.Node(0).Addr(), database)
	if got := mustSend(c, all, request{"GET", "expected"}, request{"GET", "shared"}); got[1].Text != got[2].Text {
		t.Errorf("got %q, want %q", got[2].Text, got[1].Text)
	}
}

//go:build e2e

package redis

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// TestDifferential sends the same generated requests to snakes and to Valkey, and compares every
// reply and the resulting keys. RAPID_SEED selects the seed. testdata/differences.txt lists the
// accepted differences.
func TestDifferential(t *testing.T) {
	valkey := startValkey(t)
	snakes := fmt.Sprintf("127.0.0.1:%d", cluster.Start(t, 1).Node(0).Port)
	t.Logf("RAPID_SEED=%d", cluster.Seed())

	t.Run("accepted differences", func(t *testing.T) { checkAcceptedDifferences(t, snakes, valkey) })
	for i, workload := range []struct {
		name     string
		rounds   int
		generate func(*generator) []request
	}{
		{"commands", 800, func(g *generator) []request { return []request{g.command()} }},
		{"pipelines", 100, (*generator).pipeline},
		{"transactions", 150, (*generator).transaction},
		{"scripts with commands", 150, (*generator).scriptWithCommands},
		{"Lua programs", 200, (*generator).luaProgram},
		{"Lua libraries", 200, (*generator).luaLibraryCalls},
		{"Lua replies", 200, (*generator).luaReply},
		{"Lua syntax errors", 200, (*generator).luaSyntaxError},
		{"hashes", 300, using(hashSyntax, keySyntax[:1])},
		{"sets", 300, using(setSyntax, keySyntax[:1])},
		{"sorted sets", 600, using(sortedSetSyntax, keySyntax[:1])},
		{"lexicographical ranges", 150, using(lexSyntax)},
		{"lists", 300, using(listSyntax, keySyntax[:1])},
		{"all types", 600, using(allSyntax)},
		{"cmsgpack and struct", 200, (*generator).luaBinaryCalls},
		{"commands that store", 500, using(storeSyntax, storeSyntax, fillSyntax)},
		{"stored ranges of names", 100, using(lexSyntax[:1], lexStoreSyntax)},
		{"scripts on several keys", 300, (*generator).scriptOnSeveralKeys},
	} {
		for _, protocol := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s/RESP%d", workload.name, protocol), func(t *testing.T) {
				t.Parallel()
				database := 2*i + protocol // Each subtest has its own keys and its own random sequence.
				g := &generator{Rand: rand.New(rand.NewPCG(cluster.Seed(), uint64(database))), syntax: commandSyntax}
				p := connectPair(t, snakes, valkey, protocol, database)
				for round := range workload.rounds {
					if p.compare(workload.generate(g)); round%50 == 0 {
						p.compareState()
					}
				}
				p.compareState()
			})
		}
	}
}

// startValkey starts an empty Valkey server on loopback and returns its address.
func startValkey(t *testing.T, flags ...string) string {
	cluster.NeedPrograms(t, "valkey-server")
	address := cluster.FreeAddress(t)
	host, port, err := net.SplitHostPort(address)
	cluster.Must(t, err)
	flags = append(flags, "--bind", host, "--port", port, "--save", "", "--databases", "64")
	server := exec.CommandContext(t.Context(), "valkey-server", flags...)
	server.Dir = t.TempDir()
	server.Env = append(os.Environ(), "LC_ALL=C") // Lua compares strings by the locale.
	cluster.Must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // The error only says that the context killed it.
	cluster.Await(t, time.Minute, "Valkey accepts connections", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return address
}

// pair is a connection to each of the two servers.
type pair struct {
	t              *testing.T
	snakes, valkey *connection
	// history holds the most recent requests, for the failure message.
	history []request
}

// connectPair connects to a database on both servers and empties it.
func connectPair(t *testing.T, snakes, valkey string, protocol, database int) *pair {
	p := &pair{t: t, snakes: connect(t, snakes), valkey: connect(t, valkey)}
	for _, c := range []*connection{p.snakes, p.valkey} {
		for _, r := range c.send([]request{{"HELLO", strconv.Itoa(protocol)}, {"SELECT", strconv.Itoa(database)}, {"FLUSHDB"}}) {
			if r.Kind == '-' {
				t.Fatalf("set up the connection: %s", r)
			}
		}
	}
	return p
}

// compare sends a pipeline to both servers. It stops the test at the first difference, because later
// differences would only be consequences.
func (p *pair) compare(pipeline []request) {
	p.t.Helper()
	got, want := p.snakes.send(pipeline), p.valkey.send(pipeline)
	for i, r := range pipeline {
		const maxHistory = 12
		p.history = append(p.history[max(len(p.history)-maxHistory+1, 0):], r)
		if len(r) > 1 && strings.HasPrefix(r[1], luaPrelude) && want[i].Kind == '-' {
			p.t.Fatalf("the generator wrote a script that fails, and so compares nothing: %s\n%s", want[i], r[1])
		}
		if difference := findDifference(r, got[i], want[i]); difference != "" {
			p.t.Fatalf("RAPID_SEED=%d: the replies to the last of these requests differ:\n%s\n%s",
				cluster.Seed(), p.describeHistory(), difference)
		}
	}
}

func (p *pair) describeHistory() string {
	var lines []string
	for _, r := range p.history[:len(p.history)-1] {
		lines = append(lines, fmt.Sprintf("%.200s", r))
	}
	return strings.Join(append(lines, p.history[len(p.history)-1].String()), "\n")
}

// compareState compares the set of keys, and the value and expiry time of each key.
func (p *pair) compareState() {
	p.t.Helper()
	pipeline := []request{{"KEYS", "*"}, {"DBSIZE"}}
	for _, key := range keys {
		pipeline = append(pipeline, request{"GET", key}, request{"PEXPIRETIME", key})
		pipeline = append(pipeline, readCollection(key)...)
	}
	p.compare(pipeline)
}

// findDifference describes the first difference between two replies that is not accepted, or returns "".
func findDifference(r request, got, want reply) string {
	if isUnordered(r) {
		byText := func(a, b reply) int {
			if a.Text != b.Text { // formatting long members is slow
				return strings.Compare(a.Text, b.Text)
			}
			return strings.Compare(a.String(), b.String())
		}
		slices.SortFunc(got.Items, byText)
		slices.SortFunc(want.Items, byText)
	}
	if got.Kind == want.Kind && got.Null == want.Null && len(got.Items) == len(want.Items) && got.Text == want.Text {
		for i := range got.Items {
			if difference := findDifference(r, got.Items[i], want.Items[i]); difference != "" {
				return fmt.Sprintf("element %d: %s", i+1, difference)
			}
		}
		return ""
	}
	if isSameExpiry(r, got, want) || isSameScore(r, got, want) || isAccepted(got, want) {
		return ""
	}
	return fmt.Sprintf("\nsnakes: %s\nValkey: %s", got, want)
}

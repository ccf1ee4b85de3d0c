//go:build e2e

package redis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

var multiKeySyntax = slices.Concat(storeSyntax, moveSyntax, fillSyntax, fillSyntax, keySyntax, []string{
	"BITOP AND|OR|XOR|NOT|X <key> <key> <key>|_", "SET <key> <value> <expiry>|_", "UNLINK|TOUCH <key> <key> <key>",
	"HSET <key> <member> <value>", "ZUNION|ZINTER|ZDIFF 2 <key> <key> WITHSCORES", "SINTERCARD 2 <key> <key>",
})

// TestDifferentialOnSeveralKeys is TestDifferential with a client that moves between three nodes.
func TestDifferentialOnSeveralKeys(t *testing.T) {
	valkey := startValkey(t)
	nodes := cluster.Start(t, 3)
	for i, workload := range []struct {
		name     string
		generate func(*generator) []request
	}{
		{"commands", using(multiKeySyntax)},
		{"transactions", (*generator).transactionOnSeveralKeys},
		{"scripts", (*generator).scriptThatMayFail},
	} {
		for _, protocol := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s/RESP%d", workload.name, protocol), func(t *testing.T) {
				t.Parallel()
				database := 2*i + protocol
				var pairs []*pair
				for _, n := range nodes.Nodes() {
					pairs = append(pairs, connectPair(t, fmt.Sprint("127.0.0.1:", n.Port), valkey, protocol, database))
				}
				g := &generator{Rand: rand.New(rand.NewPCG(cluster.Seed(), uint64(database))), syntax: multiKeySyntax}
				p := pairs[0]
				for range 60 {
					for range 5 {
						p.compare(workload.generate(g))
					}
					history := p.history
					p = pairs[g.IntN(len(pairs))]
					p.history = history
					p.compareState()
				}
			})
		}
	}
}

// transactionOnSeveralKeys returns MULTI ... EXEC, often after WATCH and commands that may change its keys.
func (g *generator) transactionOnSeveralKeys() (pipeline []request) {
	for range g.IntN(3) {
		pipeline = append(pipeline, g.expand("WATCH <key> <key>|_", keys), g.command())
	}
	pipeline = append(pipeline, request{"MULTI"})
	for range g.IntN(8) {
		r := g.nestedCommand(keys)
		switch g.IntN(10) {
		case 0:
			r = g.scriptThatMayFail()[0]
		case 1, 2:
			r = g.expand(g.pick("RENAME|RENAMENX <key> <key>", "FLUSHDB|DBSIZE", "KEYS a|user*",
				"BLPOP|BRPOP|BZPOPMIN|BRPOPLPUSH <key> <key> 0"), keys)
		}
		pipeline = append(pipeline, r)
	}
	return append(pipeline, request{g.pick("EXEC", "EXEC", "EXEC", "EXEC", "EXEC", "DISCARD")})
}

// scriptThatMayFail returns a script on undeclared keys. If it fails, its earlier writes must remain.
func (g *generator) scriptThatMayFail() []request {
	r := g.scriptOn(keys...)
	if g.oneIn(4) {
		r[1] = strings.TrimSuffix(r[1], "return out") + "error('failed')"
	}
	return []request{r}
}

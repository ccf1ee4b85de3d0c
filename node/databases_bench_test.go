package node

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// BenchmarkDatabase is for profiling. It sends commands from 64 clients to one of three nodes.
func BenchmarkDatabase(b *testing.B) {
	a, _, _ := runThree(b, Config{})
	a.createDatabase(b, head.Settings{})
	setup := a.DialDatabase(b)
	const fields = 20_000
	setup.Fill("hash", fields)
	transfer := setup.Do("script", "load", "redis.call('decr', KEYS[1]) return redis.call('incr', KEYS[2])")
	random := func(n int) string { return strconv.Itoa(rand.N(n)) }
	for name, command := range map[string]func() []string{
		"Script": func() []string { return []string{"evalsha", transfer, "2", random(2000), random(2000)} },
		"Push":   func() []string { return []string{"lpush", "list", "element"} },
		"HSet":   func() []string { return []string{"hset", "hash", random(fields), fmt.Sprintf("%200d", rand.Int())} },
		"HGet":   func() []string { return []string{"hget", "hash", random(fields)} },
	} {
		b.Run(name, func(b *testing.B) {
			commits := a.databases.Engine.Stats()[9].Commits
			var sent atomic.Int64
			var clients sync.WaitGroup
			for range 64 {
				c := a.DialDatabase(b)
				clients.Go(func() {
					for sent.Add(1) <= int64(b.N) {
						if reply := c.Do(command()...); strings.HasPrefix(reply, "-") && strings.Contains(reply, " ") {
							b.Error(reply)
						}
					}
				})
			}
			clients.Wait()
			b.ReportMetric(float64(a.databases.Engine.Stats()[9].Commits-commits)/float64(b.N), "commits/op")
		})
	}
}

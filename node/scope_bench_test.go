package node

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

// BenchmarkScopedToken compares a token that has a scope and a size limit with an unrestricted one.
// Both send the same pipeline to a single node, where the checks weigh most, and take turns so that
// noise affects them equally. The metric scoped/unscoped is the median ratio of their times.
func BenchmarkScopedToken(b *testing.B) {
	const unscopedToken, depth = "token-without-a-scope", 64
	for _, scope := range []string{"db=1", "prefix=1/app:"} {
		n := runShared(b, "write "+unscopedToken+"\nwrite "+shopToken+" max-size=100GiB "+scope)
		for _, c := range []struct {
			name, command string
			replyLines    int
		}{
			{"SET", "set app:%[2]d abc\r\n", 1},
			{"GET", "get app:%[2]d\r\n", 2},
			{"SET-new-keys", "set app:%d:%d abc\r\n", 1},
		} {
			round := 0
			measure := func(b *testing.B, client *redisClient) time.Duration {
				var pipeline strings.Builder
				round++
				for i := range depth {
					fmt.Fprintf(&pipeline, c.command, round, i)
				}
				_ = client.SetDeadline(time.Now().Add(time.Minute))
				started := time.Now()
				_, _ = io.WriteString(client, pipeline.String()) // the read below fails too
				for range depth * c.replyLines {
					if reply, err := client.in.ReadSlice('\n'); err != nil || reply[0] == '-' {
						b.Fatalf("got %q, %v", reply, err)
					}
				}
				return time.Since(started)
			}
			b.Run(strings.ReplaceAll(scope, "/", "")+"/"+c.name, func(b *testing.B) {
				clients := [2]*redisClient{n.dialAs(b, unscopedToken), n.dialAs(b, shopToken)}
				clients[0].want("select 1", "+OK")
				var ratios []float64
				for b.Loop() {
					var took [2]time.Duration
					for _, turn := range []int{0, 1, 1, 0} { // cancels out the effect of going first
						i := (turn + len(ratios)) % 2
						took[i] += measure(b, clients[i])
					}
					ratios = append(ratios, float64(took[1])/float64(took[0]))
				}
				slices.Sort(ratios)
				b.ReportMetric(ratios[len(ratios)/2], "scoped/unscoped")
				b.ReportMetric(float64(b.Elapsed())/float64(4*depth*len(ratios)), "ns/op")
			})
		}
	}
}

package databases

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// BenchmarkRedis measures the cost of a command on a single node with 64 clients, with and without
// pipelining.
func BenchmarkRedis(b *testing.B) {
	n := embedded.Run(b, node.Config{})
	for _, command := range []string{"set key%d abc", "strlen key%d", "incr count%d"} {
		for _, together := range []int{1, 16} {
			b.Run(fmt.Sprintf("%.4s/%d", command, together), func(b *testing.B) {
				var sent atomic.Int64
				var clients sync.WaitGroup
				for i := range 64 {
					client := n.DialRedis(b)
					lines := strings.Repeat(fmt.Sprintf(command+"\r\n", i), together)
					clients.Go(func() {
						for sent.Add(int64(together)) <= int64(b.N) {
							_, _ = io.WriteString(client, lines) // the read below fails, too
							for range together {
								if reply, err := client.In.ReadSlice('\n'); err != nil || reply[0] == '-' {
									b.Errorf("got %q, %v", reply, err)
									return
								}
							}
						}
					})
				}
				clients.Wait()
			})
		}
	}
}

// BenchmarkScopedToken compares a token that has a scope and a size limit with an unrestricted one.
// Both send the same pipeline to a single node, where the checks weigh most, and take turns so that
// noise affects them equally. The metric scoped/unscoped is the median ratio of their times.
func BenchmarkScopedToken(b *testing.B) {
	const unscopedToken, depth = "token-without-a-scope", 64
	for _, scope := range []string{"db=1", "prefix=1/app:"} {
		n := embedded.RunShared(b, "write "+unscopedToken+"\nwrite "+nodetest.ShopToken+" max-size=100GiB "+scope)
		for _, c := range []struct {
			name, command string
			replyLines    int
		}{
			{"SET", "set app:%[2]d abc\r\n", 1},
			{"GET", "get app:%[2]d\r\n", 2},
			{"SET-new-keys", "set app:%d:%d abc\r\n", 1},
		} {
			round := 0
			measure := func(b *testing.B, client *nodetest.RedisClient) time.Duration {
				var pipeline strings.Builder
				round++
				for i := range depth {
					fmt.Fprintf(&pipeline, c.command, round, i)
				}
				_ = client.SetDeadline(time.Now().Add(time.Minute))
				started := time.Now()
				_, _ = io.WriteString(client, pipeline.String()) // the read below fails too
				for range depth * c.replyLines {
					if reply, err := client.In.ReadSlice('\n'); err != nil || reply[0] == '-' {
						b.Fatalf("got %q, %v", reply, err)
					}
				}
				return time.Since(started)
			}
			b.Run(strings.ReplaceAll(scope, "/", "")+"/"+c.name, func(b *testing.B) {
				clients := [2]*nodetest.RedisClient{n.DialAs(b, unscopedToken), n.DialAs(b, nodetest.ShopToken)}
				clients[0].Want("select 1", "+OK")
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

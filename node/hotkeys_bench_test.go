package node

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/nodetest"
)

// BenchmarkKeySampling compares a token whose keys are sampled with one whose keys are not. They send
// the same pipelines over one Redis connection to a single node, and take turns so that noise affects
// them equally. The metric sampled/unsampled is the median ratio of their times.
//
// Cached reads are the cheapest operations, so they show the highest cost. There are more keys than
// the counter holds, so that it keeps evicting.
func BenchmarkKeySampling(b *testing.B) {
	const (
		unsampledToken = "token-without-sampling"
		depth          = 1024 // so that most pipelines have several samples
		keys           = 4 * depth
	)
	n := runShared(b, "write "+unsampledToken+"\nwrite "+nodetest.ShopToken)
	// A token's policy is created when the token is first used, and keeps the counter of that time.
	hotKeys := n.quotas.HotKeys
	n.quotas.HotKeys = nil
	n.DialAs(b, unsampledToken)
	n.quotas.HotKeys = hotKeys

	for _, c := range []struct {
		name, mode, command string
		replyLines          int
	}{
		{"SET", "readwrite", "set key:%d abc\r\n", 1},
		{"GET", "readwrite", "get key:%d\r\n", 2},
		{"cached-GET", "readonly", "get key:%d\r\n", 2},
	} {
		b.Run(c.name, func(b *testing.B) {
			client := n.DialAs(b, nodetest.ShopToken)
			var pipelines [keys / depth]bytes.Buffer
			var fill bytes.Buffer
			for i := range keys {
				fmt.Fprintf(&pipelines[i/depth], c.command, i)
				fmt.Fprintf(&fill, "set key:%d abc\r\n", i)
			}
			timePipeline(b, client, fill.Bytes(), keys)
			client.Want(c.mode, "+OK")
			random := rand.New(rand.NewPCG(1, 2))
			var ratios []float64
			for b.Loop() {
				var took [2]time.Duration
				// A random order keeps periodic work, such as garbage collection, from favouring one side.
				for _, i := range random.Perm(2) {
					client.Want("auth "+[]string{unsampledToken, nodetest.ShopToken}[i], "+OK")
					pipeline := pipelines[random.IntN(len(pipelines))].Bytes()
					took[i] = timePipeline(b, client, pipeline, depth*c.replyLines)
				}
				ratios = append(ratios, float64(took[1])/float64(took[0]))
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[len(ratios)/2], "sampled/unsampled")
			b.ReportMetric(float64(b.Elapsed())/float64(2*depth*len(ratios)), "ns/op")
		})
	}
}

// timePipeline sends commands, and returns the time until their replies have arrived.
func timePipeline(b *testing.B, client *nodetest.RedisClient, commands []byte, replyLines int) time.Duration {
	_ = client.SetDeadline(time.Now().Add(time.Minute)) // if it fails, so does the read below
	started := time.Now()
	_, _ = client.Write(commands) // likewise
	for range replyLines {
		if reply, err := client.In.ReadSlice('\n'); err != nil || reply[0] == '-' {
			b.Fatalf("got %q, %v", reply, err)
		}
	}
	return time.Since(started)
}

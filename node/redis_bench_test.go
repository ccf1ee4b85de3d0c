package node

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// BenchmarkRedis measures the cost of a command on a single node with 64 clients, with and without
// pipelining.
func BenchmarkRedis(b *testing.B) {
	n := run(b, Config{})
	for _, command := range []string{"set key%d abc", "strlen key%d", "incr count%d"} {
		for _, together := range []int{1, 16} {
			b.Run(fmt.Sprintf("%.4s/%d", command, together), func(b *testing.B) {
				var sent atomic.Int64
				var clients sync.WaitGroup
				for i := range 64 {
					client := n.dialRedis(b)
					lines := strings.Repeat(fmt.Sprintf(command+"\r\n", i), together)
					clients.Go(func() {
						for sent.Add(int64(together)) <= int64(b.N) {
							_, _ = io.WriteString(client, lines) // the read below fails, too
							for range together {
								if reply, err := client.in.ReadSlice('\n'); err != nil || reply[0] == '-' {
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

package api

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// BenchmarkHundred measures putting and getting a hundred keys, in one batch and as sequential
// requests. The three nodes run in this process with their data on disk.
func BenchmarkHundred(b *testing.B) {
	nodes := embedded.RunCluster(b, node.Config{}, "a", "b", "c")
	c, err := client.New(client.Config{Servers: []string{nodes[0].Address()}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Close)
	for _, method := range []string{http.MethodPut, http.MethodGet} {
		operations := make([]client.Operation, 100)
		for i := range operations {
			operations[i] = client.Operation{Method: method, Key: fmt.Sprint("key", i)}
			if method == http.MethodPut {
				operations[i].Value = client.Value{Data: fmt.Appendf(nil, "%256d", i)}
			}
		}
		for name, size := range map[string]int{"Batch": len(operations), "Alone": 1} {
			b.Run(method+"/"+name, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					for at := 0; at < len(operations); at += size {
						if _, err := c.Batch(b.Context(), operations[at:at+size]); err != nil {
							b.Fatal(err)
						}
					}
				}
			})
		}
	}
}

// BenchmarkThreeNodes measures the total cost of a client request on three nodes, which run in this
// process with their data on disk. The client allocates nothing.
func BenchmarkThreeNodes(b *testing.B) {
	nodes := embedded.RunCluster(b, node.Config{}, "a", "b", "c")
	const keys = 1000
	put := func(i int) string { return fmt.Sprintf("PUT /key%d?w=3", i) }
	get := func(i int) string { return fmt.Sprintf("GET /key%d?r=3", i) }
	for _, work := range []struct {
		name    string
		clients int
		request func(i int) string
		header  string
	}{
		{"Put/1", 1, put, ""},
		{"Put/64", 64, put, ""},
		{"PutIf/1", 1, put, "If-Match: *\r\n"},
		{"PutIf/64", 64, put, "If-Match: *\r\n"},
		{"PutIfOneKey/64", 64, func(int) string { return "PUT /key0?w=3" }, "If-Match: *\r\n"},
		{"Add/1", 1, func(i int) string { return fmt.Sprintf("POST /count%d?add=1", i) }, ""},
		{"AddOneKey/64", 64, func(int) string { return "POST /visits?add=1" }, ""},
		{"Get/1", 1, get, ""},
		{"Get/64", 64, get, ""},
	} {
		requests := make([][]byte, keys)
		for i := range requests {
			requests[i] = fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: 256\r\n\r\n%256d", work.request(i), work.header, i)
			if !strings.HasPrefix(work.name, "Put") {
				requests[i] = fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n", work.request(i))
			}
		}
		b.Run(work.name, func(b *testing.B) {
			var asked atomic.Int64
			var running sync.WaitGroup
			b.ReportAllocs()
			for c := range work.clients {
				client := nodetest.DialBench(b, nodes[c%len(nodes)].Address())
				running.Go(func() {
					for i := asked.Add(1); i <= int64(b.N); i = asked.Add(1) {
						if err := client.Do(requests[i%keys]); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			running.Wait()
		})
	}
}

package node

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

// BenchmarkHundred measures putting and getting a hundred keys, in one batch and as sequential
// requests. The three nodes run in this process with their data on disk.
func BenchmarkHundred(b *testing.B) {
	nodes := runCluster(b, Config{}, "a", "b", "c")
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

package node_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
)

func ExampleStart() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "snakes")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	server, err := node.Start(ctx, node.Config{Data: dir})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	if err := server.WaitReady(ctx); err != nil {
		log.Fatal(err)
	}
	visits, _, err := server.Client().Add(ctx, "visits", 1, 0, client.Default)
	fmt.Println(visits, err)
	// Output: 1 <nil>
}

// Two nodes form a cluster in one process. An application usually runs one in each of its instances.
func ExampleServer_WatchMembers() {
	ctx := context.Background()
	var server *node.Server
	var seeds []string
	for _, name := range []string{"a", "b"} {
		dir, err := os.MkdirTemp("", "snakes")
		if err != nil {
			log.Fatal(err)
		}
		defer os.RemoveAll(dir)
		server, err = node.Start(ctx, node.Config{Name: name, Data: dir, Join: seeds})
		if err != nil {
			log.Fatal(err)
		}
		defer server.Close()
		seeds = append(seeds, server.Address())
	}

	for members := range server.WatchMembers(ctx) {
		var alive []string
		for _, m := range members {
			if m.State == "alive" {
				alive = append(alive, m.Name)
			}
		}
		if len(alive) == 2 {
			fmt.Println("alive:", alive)
			break
		}
	}
	// Output: alive: [a b]
}

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// The example may leave these packages unused.
var _, _ = tls.Dial, net.Dial

func main() {
	ca, _ := os.ReadFile(os.Args[1]) // the name is empty without TLS
	// SETTINGS
	ctx := context.Background()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if err := client.Set(ctx, "go-redis", input.Text(), 0).Err(); err != nil {
			fmt.Println(err)
			continue
		}
		// Concurrent reads leave idle connections in the pool, each of which can cost a timeout after a fault.
		values := make([]string, 5)
		var reads sync.WaitGroup
		for i := range values {
			reads.Go(func() { values[i] = client.Get(ctx, "go-redis").Val() })
		}
		reads.Wait()
		fmt.Println(values[0])
	}
}

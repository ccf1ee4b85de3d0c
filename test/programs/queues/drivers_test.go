//go:build system && linux

package queues

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	_ "github.com/hibiken/asynq" // keeps the module of testdata/asynq_app.go in go.mod
	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
)

var sentinelAddresses = []string{subnet + "1:9000", subnet + "2:9000", subnet + "3:9000"}

func TestMain(m *testing.M) {
	switch os.Getenv("QUEUE_DRIVER") {
	case watermillLibrary.name:
		driveWatermill()
	case brpop.name:
		driveList(connect(7, adminToken))
	case brpopWithoutRedelivery.name:
		driveList(connect(8, adminToken))
	case httpQueue.name:
		driveHTTPQueue()
	default:
		os.Exit(cluster.Main(m))
	}
}

// connect returns a client with the timeouts of the manual's go-redis recipe, without TLS.
func connect(database int, password string) *redis.Client {
	return redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:       "snakes",
		SentinelAddrs:    sentinelAddresses,
		SentinelPassword: password,
		Password:         password,
		DB:               database,
		ReadTimeout:      2 * time.Second,
		ConnMaxIdleTime:  10 * time.Second,
		Dialer:           (&net.Dialer{Timeout: time.Second}).DialContext,
		DialerRetries:    1,
	}).WithTimeout(10 * time.Second)
}

func produce(enqueue func(id string) error) {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if err := enqueue(input.Text()); err != nil {
			fmt.Printf("%v\nfailed %s\n", err, input.Text())
		} else {
			fmt.Println("queued", input.Text())
		}
	}
}

// driveList uses LPUSH and BRPOP directly, so no library can recover a lost element.
func driveList(client *redis.Client) {
	ctx := context.Background()
	if os.Getenv("ROLE") == "producer" {
		produce(func(id string) error { return client.LPush(ctx, "list", id).Err() })
		return
	}
	var workers sync.WaitGroup
	for range 10 {
		workers.Go(func() {
			for {
				reply, err := client.BRPop(ctx, 2*time.Second, "list").Result()
				if err == nil {
					fmt.Println("ran", reply[1])
				} else if err != redis.Nil {
					log.Print(err)
				}
				// The duration of a job. It lets a backlog form, so that pops commit separately from pushes.
				time.Sleep(rand.N(200 * time.Millisecond))
			}
		})
	}
	workers.Wait()
}

//go:build system && linux

package queues

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/cluster"
)

func TestMain(m *testing.M) {
	switch os.Getenv("QUEUE_DRIVER") {
	case asynqLibrary.name:
		driveAsynq()
	case watermillLibrary.name:
		driveWatermill()
	case brpop.name:
		driveList(connection(9, token))
	case brpopWithoutRedelivery.name:
		driveList(connection(8, adminToken))
	case httpQueue.name:
		driveHTTPQueue()
	default:
		os.Exit(cluster.Main(m))
	}
}

func connection(database int, password string) asynq.RedisFailoverClientOpt {
	var config *tls.Config
	if path := os.Getenv("QUEUE_CA"); path != "" {
		ca, _ := os.ReadFile(path) // without it, no handshake succeeds
		config = &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM(ca)
	}
	return asynq.RedisFailoverClientOpt{
		TLSConfig:        config,
		MasterName:       "snakes",
		SentinelAddrs:    []string{subnet + "1:9000", subnet + "2:9000", subnet + "3:9000"},
		SentinelPassword: password,
		Password:         password,
		DB:               database,
		ReadTimeout:      10 * time.Second,
	}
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

func driveAsynq() {
	if os.Getenv("ROLE") == "producer" {
		client := asynq.NewClient(connection(9, token))
		produce(func(id string) error {
			var options []asynq.Option
			if strings.HasPrefix(id, "delayed") {
				options = append(options, asynq.ProcessIn(2*time.Second))
			}
			_, err := client.Enqueue(asynq.NewTask(id, nil), options...)
			return err
		})
		return
	}
	server := asynq.NewServer(connection(9, token), asynq.Config{
		Concurrency:              10,
		TaskCheckInterval:        100 * time.Millisecond,
		DelayedTaskCheckInterval: time.Second,
		RetryDelayFunc:           func(int, error, *asynq.Task) time.Duration { return time.Second },
	})
	log.Fatal(server.Run(asynq.HandlerFunc(func(_ context.Context, task *asynq.Task) error {
		if strings.HasPrefix(task.Type(), "retried") && os.Mkdir(task.Type(), 0o700) == nil {
			return errors.New("first attempt")
		}
		fmt.Println("ran", task.Type())
		return nil
	})))
}

// driveList uses LPUSH and BRPOP directly, so no library can recover a lost element.
func driveList(options asynq.RedisFailoverClientOpt) {
	ctx := context.Background()
	client := options.MakeRedisClient().(*redis.Client)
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

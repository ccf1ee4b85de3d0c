package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
)

// The example may leave these packages unused.
var _, _ = tls.Dial, net.Dial

func main() {
	ca, _ := os.ReadFile(os.Args[1]) // the name is empty without TLS
	// SETTINGS
	if os.Getenv("ROLE") == "producer" {
		produce(asynq.NewClientFromRedisClient(client))
		return
	}
	server := asynq.NewServerFromRedisClient(client, asynq.Config{
		Concurrency:              10,
		TaskCheckInterval:        100 * time.Millisecond,
		DelayedTaskCheckInterval: time.Second,
		RetryDelayFunc:           func(int, error, *asynq.Task) time.Duration { return time.Second },
	})
	log.Fatal(server.Run(asynq.HandlerFunc(perform)))
}

func produce(client *asynq.Client) {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		id := input.Text()
		var options []asynq.Option
		if strings.HasPrefix(id, "delayed") {
			options = append(options, asynq.ProcessIn(2*time.Second))
		}
		if _, err := client.Enqueue(asynq.NewTask(id, nil), options...); err != nil {
			fmt.Printf("%v\nfailed %s\n", err, id)
		} else {
			fmt.Println("queued", id)
		}
	}
}

func perform(_ context.Context, task *asynq.Task) error {
	if strings.HasPrefix(task.Type(), "retried") && os.Mkdir(task.Type(), 0o700) == nil {
		return errors.New("first attempt")
	}
	fmt.Println("ran", task.Type())
	return nil
}

//go:build system && linux

package queues

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-redisstream/pkg/redisstream"
	"github.com/ThreeDotsLabs/watermill/message"
)

var watermillLibrary = library{name: "Watermill", kinds: onlyImmediate, safe: onlyImmediate, burst: 200}

func TestTwentyFaultsLoseNoWatermillMessage(t *testing.T) {
	t.Parallel()
	w := startSnakes(t).startWorkload(watermillLibrary)
	w.runTwentyFaults()
	w.awaitSafeJobs()
}

// Valkey may lose messages, so this test only requires that Watermill recovers.
func TestTwentyFaultsWithWatermillOnValkey(t *testing.T) {
	if !*withValkey {
		t.Skip("pass -valkey to run this comparison")
	}
	t.Parallel()
	startValkey(t).startWorkload(watermillLibrary).runTwentyFaults()
}

// driveWatermill publishes to a stream, or consumes it with four members of one consumer group.
func driveWatermill() {
	client := connect(9, token)
	logger := watermill.NewStdLogger(false, false)
	if os.Getenv("ROLE") == "producer" {
		publisher, err := redisstream.NewPublisher(redisstream.PublisherConfig{Client: client}, logger)
		if err != nil {
			log.Fatal(err)
		}
		produce(func(id string) error { return publisher.Publish("events", message.NewMessage(id, nil)) })
		return
	}
	config := redisstream.SubscriberConfig{Client: client, ConsumerGroup: "workers", MaxIdleTime: 10 * time.Second}
	var workers sync.WaitGroup
	for range 4 {
		subscriber, err := redisstream.NewSubscriber(config, logger)
		if err != nil {
			log.Fatal(err)
		}
		messages, err := subscriber.Subscribe(context.Background(), "events")
		if err != nil {
			log.Fatal(err)
		}
		workers.Go(func() {
			for m := range messages {
				time.Sleep(rand.N(50 * time.Millisecond))
				fmt.Println("ran", m.UUID)
				m.Ack()
			}
		})
	}
	workers.Wait()
}

//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// batchKeys is the number of writes in a batch.
	batchKeys = 100
	// configKeys is the number of keys under a large prefix.
	configKeys = 10_000
	// configPrefix has configKeys keys, and smallPrefix selects batchKeys of them.
	configPrefix = "config/"
	smallPrefix  = configPrefix + "000"
	// prefixDeletions is how often a prefix is loaded and deleted.
	prefixDeletions = 3
)

// crowdValue is the value of all keys.
var crowdValue = strings.Repeat("v", 256)

func numberedKeys(prefix string, n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprintf("%s%05d", prefix, i)
	}
	return keys
}

// loadPrefix writes configKeys keys, and waits for the servers to finish their background work.
func loadPrefix(ctx context.Context, s *system, c crowdClient, prefix string) error {
	for keys := range slices.Chunk(numberedKeys(prefix, configKeys), batchKeys) {
		if err := c.batch(ctx, keys); err != nil {
			return err
		}
	}
	return s.awaitQuietDisk(ctx)
}

func expectKeys(got, want int, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("got %d keys, want %d", got, want)
	}
	return err
}

func formatMedian(took latencies) string {
	slices.Sort(took)
	return formatDuration(took.quantile(0.5))
}

// medianOf returns the median latency of op in a closed loop on each of the clients. A single client moves to the next
// server after each call, because the leader of etcd is faster than its followers.
func (b *bench) medianOf(clients []crowdClient, loops int, op func(c crowdClient, loop int) error) (string, error) {
	end := time.Now().Add(b.duration)
	took := make([]latencies, loops)
	var running errgroup.Group
	for loop := range loops {
		running.Go(func() error {
			for i := loop; len(took[loop]) == 0 || time.Now().Before(end); i += loops {
				began := time.Now()
				if err := op(clients[i%len(clients)], loop); err != nil {
					return err
				}
				took[loop] = append(took[loop], time.Since(began))
			}
			return nil
		})
	}
	if err := running.Wait(); err != nil {
		return "", err
	}
	return formatMedian(slices.Concat(took...)), nil
}

// configRows returns the workloads that load, apply and watch configuration on s.
func (b *bench) configRows(s *system) []crowdRow {
	var loading sync.Once
	reads := func(read func(crowdClient, context.Context, string) (int, error), prefix string, want int) crowdWork {
		return func(ctx context.Context, clients []crowdClient) (_ string, err error) {
			if loading.Do(func() { err = loadPrefix(ctx, s, clients[0], configPrefix) }); err != nil {
				return "", err
			}
			return b.medianOf(clients, 1, func(c crowdClient, _ int) error {
				got, err := read(c, ctx, prefix)
				return expectKeys(got, want, err)
			})
		}
	}
	return []crowdRow{
		{"watch, changes without a pause, median delivery", 1, b.deliveryToOne("watched", 0, crowdClient.put)},
		{"watch in a database, PUT, median delivery", 1, b.deliveryToOne("1/put", changePause, crowdClient.put)},
		{"watch in a database, SET, median delivery", 1, b.deliveryToOne("1/set", changePause, crowdClient.set)},
		{"client, batch of 100 writes, median", 1, b.batchesOf(1)},
		{"clients, batches of 100 writes, median", 8, b.batchesOf(8)},
		{"client, list of 100 values, median", 1, reads(crowdClient.list, smallPrefix, batchKeys)},
		{"client, list of 10,000 values, median", 1, reads(crowdClient.list, configPrefix, configKeys)},
		{"client, watch that starts with 10,000 values, median", 1, reads(crowdClient.load, configPrefix, configKeys)},
		{"client, delete of 10,000 keys by prefix, median", 1, deletesByPrefix(s)},
	}
}

// batchesOf returns a workload in which each of n clients overwrites its own keys.
func (b *bench) batchesOf(n int) crowdWork {
	keys := numberedKeys("batch/", n*batchKeys)
	return func(ctx context.Context, clients []crowdClient) (string, error) {
		return b.medianOf(clients, n, func(c crowdClient, loop int) error {
			return c.batch(ctx, keys[loop*batchKeys:][:batchKeys])
		})
	}
}

func deletesByPrefix(s *system) crowdWork {
	return func(ctx context.Context, clients []crowdClient) (string, error) {
		var took latencies
		for i := range prefixDeletions {
			c := clients[i%len(clients)]
			prefix := "deleted" + strconv.Itoa(i) + "/"
			if err := loadPrefix(ctx, s, c, prefix); err != nil {
				return "", err
			}
			began := time.Now()
			deleted, err := c.deletePrefix(ctx, prefix)
			took = append(took, time.Since(began))
			if err := expectKeys(deleted, configKeys, err); err != nil {
				return "", err
			}
		}
		return formatMedian(took), nil
	}
}

// deliveryToOne returns a workload with one watch on each server, each for a key of its own.
func (b *bench) deliveryToOne(prefix string, pause time.Duration, write crowdWrite) crowdWork {
	return b.measureDelivery(delivery{prefix: prefix, keys: nodes, pause: pause, write: write})
}

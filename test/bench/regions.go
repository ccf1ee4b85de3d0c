//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const regionsText = `
Each member is in its own region. The columns for clients show the mean milliseconds per read / write. "failover" is the
longest wait on the other nodes after the first node freezes, which is the owner of the database. "join" is the
time until its replacement has copied 5,000 values of 2 kB and is ready. "errors" omits the frozen node.`

const (
	regionKeys       = 5000
	regionValueBytes = 2000
	regionClients    = 18
	keysPerMSET      = 500
)

// measureRegions runs the part "regions" for plain keys and a database, with each of the links.
func (b *bench) measureRegions(ctx context.Context, binary string) (*table, error) {
	t := &table{header: []string{
		"link", "system", "clients on one node", "clients on three nodes", "failover", "join", "errors",
	}}
	for _, milliseconds := range b.links {
		link := time.Duration(milliseconds) * time.Millisecond
		for _, c := range contestantsOf(binary, nil) {
			err := b.onFreshHosts(ctx, c.program, link, func(s distantSystem) error {
				cells, err := b.runRegions(ctx, s, c.client, link)
				if err != nil {
					return err
				}
				t.addRow(append([]string{formatDuration(link), c.String()}, cells...)...)
				b.logProgress("%v", t.rows[len(t.rows)-1])
				return nil
			})
			if err != nil {
				return t, fmt.Errorf("%s with links of %v: %w", c, link, err)
			}
		}
	}
	return t, nil
}

// runRegions returns the figures of one row. The first server commits first, so it owns a database.
func (b *bench) runRegions(
	ctx context.Context, s distantSystem, w latencyWorkload, link time.Duration,
) (cells []string, err error) {
	keys, err := storeInBatches(ctx, s, w.usesDatabase)
	if err != nil {
		return nil, fmt.Errorf("store the keys: %w", err)
	}
	failed := 0
	w.clients = regionClients
	for _, w.servers = range []int{1, nodes} {
		sample := new(latencySample)
		round := latencyRound{latencyWorkload: w, system: s, keys: keys, pause: link, sample: sample}
		if err := round.run(ctx, b.warmup, b.duration); err != nil {
			return nil, err
		}
		if sample.errors > 0 {
			b.logProgress("%d errors, the first: %v", sample.errors, sample.firstError)
		}
		failed += sample.errors
		cells = append(cells, sample.formatMeans(w, time.Millisecond))
	}
	commandLine := s.processes[0].cmd.Args
	failover, err := b.runFailureOf(ctx, s, 0, failure{isSilent: true, inject: freeze}, w, keys)
	if err != nil {
		return nil, fmt.Errorf("failover: %w", err)
	}
	joined, err := replaceFirstServer(ctx, s, commandLine)
	if err != nil {
		return nil, fmt.Errorf("join: %w", err)
	}
	failed += failover.retries
	return append(cells, formatDuration(failover.longest()), formatDuration(joined), strconv.Itoa(failed)), nil
}

// storeInBatches stores the keys through the first server. One request per key would take minutes.
func storeInBatches(ctx context.Context, s distantSystem, usesDatabase bool) (*sessions, error) {
	if !usesDatabase {
		return storePlainKeys(ctx, s)
	}
	c, err := s.connect(ctx, 0, latencyWorkload{usesDatabase: true})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	keys := &sessions{count: regionKeys}
	value := strings.Repeat("v", regionValueBytes)
	for range regionKeys / keysPerMSET {
		command := []string{"MSET"}
		for range keysPerMSET {
			command = append(command, keys.next(), value)
		}
		if _, err := c.command(command...); err != nil {
			return nil, err
		}
	}
	return keys, nil
}

// storePlainKeys is storeInBatches for keys outside databases.
func storePlainKeys(ctx context.Context, s distantSystem) (*sessions, error) {
	const writers = 200
	keys := &sessions{count: regionKeys}
	value := bytes.Repeat([]byte("v"), regionValueBytes)
	return keys, inParallel(writers, func(int) error {
		c, err := s.connect(ctx, 0, latencyWorkload{usesHTTP: true})
		if err != nil {
			return err
		}
		defer c.Close()
		for i := 0; i < regionKeys/writers && err == nil; i++ {
			err = c.do(storeRequest{isWrite: true, key: keys.next(), value: value})
		}
		return err
	})
}

// replaceFirstServer starts the first server with an empty disk, and returns the time until it is ready.
func replaceFirstServer(ctx context.Context, s distantSystem, commandLine []string) (time.Duration, error) {
	data := commandLine[slices.Index(commandLine, "--data")+1]
	if err := os.RemoveAll(data); err != nil {
		return 0, err
	}
	args := slices.Concat(commandLine[1:], []string{"--join", s.servers[1]})
	start := time.Now()
	err := s.hosts.Do(0, func() (err error) {
		s.processes[0], err = startProcess("the new node", data+".log", commandLine[0], args...)
		return err
	})
	if err != nil {
		return 0, err
	}
	err = waitFor(ctx, startLimit, "the new node to be ready", func() error {
		return checkSnakesWith(ctx, s.httpClient(), s.servers)
	})
	return time.Since(start), err
}

//go:build linux

package main

import (
	"context"
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

const (
	releaseScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`
	limiterScript = `local n = redis.call("incr", KEYS[1]) ` +
		`if n == 1 then redis.call("pexpire", KEYS[1], ARGV[1]) end return n`
	// longTTL is a number of seconds that outlasts a run.
	longTTL = "36000"
)

// appData is a set of keys that a workload needs. It is stored before the first such workload.
type appData struct {
	prefix      string
	count, size int
}

func (d appData) randomKey() string { return d.prefix + strconv.Itoa(rand.IntN(d.count)) }

// appWorkload is a pattern of Redis commands that applications send.
type appWorkload struct {
	name string
	// goal is the throughput to reach, relative to Valkey's. Zero means none.
	goal float64
	data appData // the zero value means none
	// connections is the number of clients, or 0 for baseConnections.
	connections int
	// operations is how many operations one call of run counts as, or 0 for one.
	operations int
	run        func(c *appClient) error
	// beside, unless nil, runs during each round until its context is done.
	beside func(context.Context) error
	// members is a collection that the workload needs. The zero value means none.
	members appCollection
	// groupKey is a stream with a consumer group that the workload needs. Empty means none.
	groupKey string
	// usesDatabase selects benchDatabase instead of database 0,
	// and usesAllNodes spreads the clients over the nodes of snakes.
	usesDatabase, usesAllNodes bool
}

// planAppWorkloads returns the application workloads in the order in which they run.
func planAppWorkloads() []appWorkload {
	small := appData{"small:", 2000, baseSize}
	hot := appData{"popular:", 1, baseSize}
	counters := appData{"counter:", 2000, 0}
	sessions := appData{"session:", 1000, 4 << 10}
	largeSessions := appData{"large:", 200, 100 << 10}
	scanned := appData{"scan:", 20_000, 16}
	get := pipelineGets(small, 1)
	set := pipelineSets(small, 1)
	gets := pipelineGets(small, 16)
	sets := pipelineSets(small, 16)
	limiter := scriptID(limiterScript)
	return []appWorkload{
		{name: "GET", goal: 0.55, data: small, run: get},
		{name: "GET, 1 client", data: small, connections: 1, run: get},
		{name: "GET of one key", data: hot, run: pipelineGets(hot, 1)},
		{name: "GET of missing keys", run: func(c *appClient) error {
			c.expectsMisses = true
			return check(c.add("GET", "missing:"+strconv.Itoa(rand.Int())).roundTrip())
		}},
		{name: "GET, pipeline of 16", goal: 0.5, data: small, operations: 16, run: gets},
		{name: "GET, pipeline of 16, 3 nodes", data: small, operations: 16, usesAllNodes: true, run: gets},
		{name: "MGET of 100 keys", goal: 0.25, data: small, connections: 4, operations: 100, run: multiGet(small, 100)},
		{name: "90% GET, 10% SET", goal: 0.7, data: small, run: func(c *appClient) error {
			if rand.IntN(10) == 0 {
				return set(c)
			}
			return get(c)
		}},
		{name: "SET with EX", goal: 1.1, data: small, run: pipelineSets(small, 1, "EX", longTTL)},
		{name: "SET, 1 client", data: small, connections: 1, run: set},
		{name: "SET, pipeline of 16", goal: 0.65, data: small, operations: 16, run: sets},
		{name: "SET, pipeline of 16, 3 nodes", data: small, operations: 16, usesAllNodes: true, run: sets},
		{name: "INCR over many keys", goal: 0.7, run: func(c *appClient) error {
			return check(c.add("INCR", counters.randomKey()).write())
		}},
		{
			name: "INCR, pipeline of 100", goal: 0.55,
			connections: 4, operations: 100, run: pipelineIncrements(counters, 100),
		},
		{name: "INCR of one key", run: func(c *appClient) error { return check(c.add("INCR", "hot").write()) }},
		{name: "rate limiter script", goal: 0.9, run: func(c *appClient) error {
			return check(c.add("EVALSHA", limiter, "1", "rate:"+counters.randomKey(), longTTL+"000").write())
		}},
		{name: "SET NX, then release by script", goal: 0.7, run: lockAndRelease()},
		{name: "GETEX of a 4 KB session", goal: 0.7, data: sessions, run: renew(sessions)},
		{name: "GETEX of a 100 KB session", goal: 0.4, data: largeSessions, run: renew(largeSessions)},
		{
			name: "SCAN MATCH over 20,000 keys", goal: 0.5, data: scanned,
			connections: 1, operations: scanned.count, run: scanAll(scanned, "MATCH", scanned.prefix+"*"),
		},
	}
}

// check discards the replies of a round trip.
func check(_ replies, err error) error { return err }

func scriptID(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) }

func pipelineGets(d appData, depth int) func(*appClient) error {
	return func(c *appClient) error {
		for range depth {
			c.add("GET", d.randomKey())
		}
		return check(c.roundTrip())
	}
}

func multiGet(d appData, keys int) func(*appClient) error {
	return func(c *appClient) error {
		args := append(make([]string, 0, 1+keys), "MGET")
		for range keys {
			args = append(args, d.randomKey())
		}
		return check(c.add(args...).roundTrip())
	}
}

func pipelineSets(d appData, depth int, options ...string) func(*appClient) error {
	value := strings.Repeat("v", d.size)
	return func(c *appClient) error {
		for range depth {
			c.add(append([]string{"SET", d.randomKey(), value}, options...)...)
		}
		return check(c.write())
	}
}

func pipelineIncrements(d appData, depth int) func(*appClient) error {
	return func(c *appClient) error {
		for range depth {
			c.add("INCR", d.randomKey())
		}
		return check(c.write())
	}
}

func renew(d appData) func(*appClient) error {
	return func(c *appClient) error { return check(c.add("GETEX", d.randomKey(), "EX", longTTL).write()) }
}

// lockAndRelease takes and releases locks for which no other client competes.
func lockAndRelease() func(*appClient) error {
	release := scriptID(releaseScript)
	return func(c *appClient) error {
		key := fmt.Sprintf("lock:%d:%d", c.id, rand.IntN(100))
		owner := strconv.Itoa(rand.Int())
		if _, err := c.add("SET", key, owner, "NX", "PX", "30000").write(); err != nil {
			return err
		}
		r, err := c.add("EVALSHA", release, "1", key, owner).write()
		if err == nil && r.first != "1" {
			err = fmt.Errorf("the lock %s was lost", key)
		}
		return err
	}
}

func scanAll(d appData, options ...string) func(*appClient) error {
	return func(c *appClient) error {
		cursor := "0"
		found := 0
		for {
			r, err := c.add(append([]string{"SCAN", cursor}, options...)...).roundTrip()
			if err != nil {
				return err
			}
			cursor = r.first
			found += r.values - 1
			if cursor != "0" {
				continue
			}
			if found < d.count {
				return fmt.Errorf("SCAN returned %d of %d keys", found, d.count)
			}
			return nil
		}
	}
}

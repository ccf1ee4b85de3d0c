//go:build linux

package main

import (
	"context"
	"strings"
)

const (
	streamGroup = "workers"
	// streamLength is the approximate number of entries to which the streams are trimmed.
	streamLength = "10000"
)

// planStreams returns the workloads on streams, with and without a consumer group.
func planStreams() []appWorkload {
	value := strings.Repeat("v", 100)
	add := func(c *appClient, key string) error {
		return check(c.add("XADD", key, "MAXLEN", "~", streamLength, "*", "field", value).write())
	}
	addAndRead := func(c *appClient) error {
		if err := add(c, "log"); err != nil {
			return err
		}
		return check(c.add("XREVRANGE", "log", "+", "-", "COUNT", "10").roundTrip())
	}
	// Each client adds an entry before it reads one, so no read finds the stream empty.
	consume := func(c *appClient) error {
		if err := add(c, "jobs"); err != nil {
			return err
		}
		c.add("XREADGROUP", "GROUP", streamGroup, memberName(c.id), "COUNT", "1", "STREAMS", "jobs", ">")
		delivery, err := c.write()
		if err != nil {
			return err
		}
		return check(c.add("XACK", "jobs", streamGroup, delivery.second).write())
	}
	return []appWorkload{
		{name: "atomic: XADD and XREVRANGE", usesDatabase: true, run: addAndRead},
		{name: "atomic: XADD, XREADGROUP and XACK", goal: 0.6, usesDatabase: true, groupKey: "jobs", run: consume},
	}
}

// createGroup creates the stream and the consumer group of a workload.
func createGroup(ctx context.Context, s *system, w appWorkload) error {
	c, err := dialWorkload(ctx, s, w, 0)
	if err != nil {
		return err
	}
	defer c.conn.Close()
	return check(c.add("XGROUP", "CREATE", w.groupKey, streamGroup, "0", "MKSTREAM").write())
}

// supportsGroups reports whether a build of snakes has consumer groups. If it cannot be reached, the workload
// reports that.
func (s *system) supportsGroups(ctx context.Context) bool {
	c, err := dialApp(ctx, s, 0)
	if err != nil {
		return true
	}
	defer c.conn.Close()
	return check(c.add("COMMAND", "INFO", "XREADGROUP").roundTrip()) == nil
}

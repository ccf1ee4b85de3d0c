//go:build linux

package main

import (
	"fmt"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/load"
)

// The main workloads have values of baseSize bytes and baseConnections connections.
const (
	baseSize        = 256
	baseConnections = 64
)

// workload describes the requests of a round, which are the same for every system.
type workload struct {
	op          load.Op
	level       string // r or w; of a mix, both
	size        int    // of the values, in bytes
	connections int
	fresh       bool // every request writes a new key; otherwise all keys have values before
	down        bool // one of the three nodes is not running
	counts      bool // every request adds one to the same number
}

// name returns the name of w in tables, which no other workload has.
func (w workload) name() string {
	if w.counts {
		return fmt.Sprintf("count under one key, %d conn", w.connections)
	}
	var b strings.Builder
	b.WriteString(w.op.String())
	switch w.op {
	case load.Get:
		b.WriteString(" r=" + w.level)
	case load.Mix:
		b.WriteString(" 95/5 zipf r=w=" + w.level)
	default:
		b.WriteString(" w=" + w.level)
	}
	fmt.Fprintf(&b, ", %s, %d conn", formatSize(w.size), w.connections)
	if w.fresh {
		b.WriteString(", fresh keys")
	}
	if w.down {
		b.WriteString(", one of three down")
	}
	return b.String()
}

// isMain reports whether w is one of the three workloads that people compare stores by: a write,
// and reads at two levels.
func (w workload) isMain() bool {
	return w.size == baseSize && w.connections == baseConnections && !w.fresh && !w.down && !w.counts &&
		(w.isLocalRead() || w.op != load.Mix && w.level == "3")
}

// isLocalRead reports whether w reads only the local copy of one node.
func (w workload) isLocalRead() bool { return w.op == load.Get && w.level == "1" }

// isFullWrite reports whether w writes to all three nodes.
func (w workload) isFullWrite() bool { return w.op == load.Put && w.level == "3" }

// runsOn reports whether w is measured on a system. The system must support w, and the comparison
// must be worth the time. thorough is set for the main workloads and those that -work selects,
// which run on every system that supports them.
func (w workload) runsOn(system string, thorough bool) bool {
	if w.counts {
		return system == "snakes" || system == "redis" || system == "valkey" && thorough
	}
	// Only snakes has a write that a single node acknowledges.
	hasEquivalent := w.op == load.Get || w.level != "1"
	switch system {
	case "other":
		return thorough || w.op == load.Put && w.connections == 1
	case "redis": // it has no levels for writes
		return thorough && (w.op == load.Get || w.isFullWrite())
	case "etcd":
		return hasEquivalent
	case "valkey":
		// Valkey has no read that returns the newest value from any server. Also, a single client
		// would wait a second for each write. A replica reports its synced offset before it syncs
		// the write, and again only a second later or with the next request of any client.
		return thorough && !w.down && w.connections > 1 && (w.isFullWrite() || w.isLocalRead())
	case "closed": // a secret changes the cost of traffic between nodes, and writes have most of it
		return w.isMain() && w.op == load.Put
	case "bare": // its values have baseSize
		return !w.down && !w.fresh && w.size == baseSize && (w.isFullWrite() || w.isLocalRead())
	}
	return true
}

// keyCount returns the number of keys that the loads with values of size bytes share. It returns
// most for baseSize. Other sizes have fewer keys, to limit the time and memory for storing them.
func keyCount(size, most int) uint64 {
	if size == baseSize {
		return uint64(most)
	}
	return uint64(min(most, 10_000, max(64, 64<<20/size)))
}

// keyPrefix returns the prefix of all keys of w.
func (w workload) keyPrefix() string {
	switch {
	case w.fresh:
		return fmt.Sprintf("fresh%dx", w.size)
	case w.counts:
		return "count"
	}
	return fmt.Sprintf("key%dx", w.size)
}

// planWorkloads returns all workloads for these sizes of values and numbers of connections. Those
// with one node down are last.
func planWorkloads(sizes, connections []int) []workload {
	var workloads []workload
	for _, n := range connections {
		workloads = append(workloads,
			workload{op: load.Put, level: "3", size: baseSize, connections: n},
			workload{op: load.Get, level: "3", size: baseSize, connections: n},
			workload{op: load.Get, level: "1", size: baseSize, connections: n},
		)
	}
	workloads = append(workloads,
		workload{op: load.Put, level: "3", size: baseSize, connections: baseConnections, fresh: true},
		workload{op: load.Put, level: "quorum", size: baseSize, connections: baseConnections},
		workload{op: load.Put, level: "1", size: baseSize, connections: baseConnections},
		workload{op: load.Mix, level: "3", size: baseSize, connections: baseConnections},
		workload{op: load.Put, level: "3", size: baseSize, connections: baseConnections, counts: true},
	)
	for _, size := range sizes {
		if size != baseSize {
			workloads = append(workloads,
				workload{op: load.Put, level: "3", size: size, connections: baseConnections},
				workload{op: load.Get, level: "3", size: size, connections: baseConnections},
			)
		}
	}
	return append(workloads,
		workload{op: load.Put, level: "quorum", size: baseSize, connections: baseConnections, down: true},
		workload{op: load.Get, level: "quorum", size: baseSize, connections: baseConnections, down: true},
	)
}

// formatSize returns n bytes as "256 B" or "16 KiB".
func formatSize(n int) string {
	if n >= 1024 && n%1024 == 0 {
		return fmt.Sprintf("%d KiB", n/1024)
	}
	return fmt.Sprintf("%d B", n)
}

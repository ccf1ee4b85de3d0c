package command

import (
	"fmt"
	"maps"
	"runtime/metrics"
	"slices"

	"github.com/prometheus/procfs"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/redis/internal/slowlog"
)

// Activity reports what the clients of a node are doing, as far as one connection may see it.
type Activity interface {
	// Connection describes the connection itself.
	Connection() Connection
	// Connections returns the connections that it may see, including itself, ordered by ID.
	Connections() []Connection
	// Kill closes the connections with the given IDs, which are sorted, and returns how many were open.
	Kill(ids []int64) int
	// SlowLog returns the slow log of the node.
	SlowLog() *slowlog.Log
	Totals
}

// Totals are the counters in INFO.
type Totals interface {
	// Stats returns the totals of the node.
	Stats() Stats
	// Keyspace returns the usage of each database that has keys within the connection's scope.
	Keyspace() map[int]disk.Usage
}

// Stats are the totals of a node over all its Redis connections. Counters start with the node.
type Stats struct {
	// Clients is the number of open connections, and Blocked is how many of them are in a blocking command.
	Clients, Blocked int64
	// Accepted counts the connections that were served, and Rejected those above the connection limit.
	Accepted, Rejected uint64
	Commands, Errors   uint64
	// Hits and Misses count the keys that reads found and did not find.
	Hits, Misses uint64
	// Expired counts the expired values that were removed from this node.
	Expired uint64
}

func clientFields(s Stats) []infoField {
	return []infoField{{"connected_clients", s.Clients}, {"blocked_clients", s.Blocked}}
}

func statsFields(s Stats) []infoField {
	return []infoField{
		{"total_connections_received", s.Accepted},
		{"total_commands_processed", s.Commands},
		{"rejected_connections", s.Rejected},
		{"expired_keys", s.Expired},
		{"evicted_keys", 0}, // snakes never evicts
		{"keyspace_hits", s.Hits},
		{"keyspace_misses", s.Misses},
		{"total_error_replies", s.Errors},
	}
}

// keyspaceFields omits avg_ttl, which the index does not track.
func keyspaceFields(databases map[int]disk.Usage) (fields []infoField) {
	for _, number := range slices.Sorted(maps.Keys(databases)) {
		usage := databases[number]
		counts := fmt.Sprintf("keys=%d,expires=%d", usage.Keys, usage.Expiring)
		fields = append(fields, infoField{fmt.Sprint("db", number), counts})
	}
	return fields
}

// readHeap returns the size of the objects on the heap, and the largest size that the heap has had. The
// runtime never unmaps heap memory, so the sum of its classes covers every peak, however brief. That sum
// includes fragmentation and goroutine stacks, and grows in steps of 4 MiB.
//
// It uses runtime/metrics, because runtime.ReadMemStats pauses all goroutines.
func readHeap() (used, peak uint64) {
	classes := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
	}
	metrics.Read(classes)
	for _, class := range classes {
		peak += class.Value.Uint64()
	}
	return classes[0].Value.Uint64(), peak
}

// memoryFields omits the resident set size on systems without /proc.
func memoryFields() []infoField {
	used, peak := readHeap()
	fields := []infoField{{"used_memory", used}, {"used_memory_human", humanBytes(used)}}
	if resident, err := residentBytes(); err == nil {
		fields = append(fields,
			infoField{"used_memory_rss", resident},
			infoField{"used_memory_rss_human", humanBytes(resident)},
		)
	}
	return append(fields,
		infoField{"used_memory_peak", peak},
		infoField{"used_memory_peak_human", humanBytes(peak)},
		infoField{"used_memory_peak_perc", fmt.Sprintf("%.2f%%", 100*float64(used)/float64(peak))},
		infoField{"maxmemory", 0},
		infoField{"maxmemory_human", "0B"},
		infoField{"maxmemory_policy", "noeviction"},
	)
}

func residentBytes() (uint64, error) {
	process, err := procfs.Self()
	if err != nil {
		return 0, err
	}
	stat, err := process.Stat()
	return uint64(stat.ResidentMemory()), err
}

// humanBytes formats a size as Redis does, for example as "1.50M".
func humanBytes(n uint64) string {
	if n < 1024 {
		return fmt.Sprintf("%dB", n)
	}
	size := float64(n) / 1024
	units := "KMGTP"
	for size >= 1024 && len(units) > 1 {
		size = size / 1024
		units = units[1:]
	}
	return fmt.Sprintf("%.2f%c", size, units[0])
}

package command

import (
	"fmt"
	"maps"
	"math"
	"runtime/metrics"
	"slices"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/procfs"

	"github.com/protocol7/snakes/disk"
	nodemetrics "github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/redis/internal/slowlog"
	"github.com/protocol7/snakes/node/token"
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
	// Monitor makes the connection receive the commands of the connections that it may see, until RESET.
	Monitor()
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
	// Rate is the current number of commands per second.
	Rate float64
	// Received and Sent count bytes, without the overhead of TLS.
	Received, Sent uint64
	// ByCommand has the totals of each command, and ByError counts the errors by their code.
	ByCommand map[string]nodemetrics.CommandStats
	ByError   map[string]uint64
	// MaxSize is the size limit of the connection's token, or 0. Cache is its scope if that has eviction, and
	// Evicted counts the keys that this node has evicted within that scope.
	MaxSize int64
	Cache   token.Scope
	Evicted uint64
}

func clientFields(s Stats) []infoField {
	return []infoField{{"connected_clients", s.Clients}, {"blocked_clients", s.Blocked}}
}

func statsFields(s Stats) []infoField {
	return []infoField{
		{"total_connections_received", s.Accepted},
		{"total_commands_processed", s.Commands},
		{"instantaneous_ops_per_sec", int64(math.Round(s.Rate))},
		{"total_net_input_bytes", s.Received},
		{"total_net_output_bytes", s.Sent},
		{"rejected_connections", s.Rejected},
		{"expired_keys", s.Expired},
		{"evicted_keys", s.Evicted},
		{"keyspace_hits", s.Hits},
		{"keyspace_misses", s.Misses},
		{"total_error_replies", s.Errors},
	}
}

func commandFields(commands map[string]nodemetrics.CommandStats) (fields []infoField) {
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		s := commands[name]
		micros := s.Took.Microseconds()
		counts := fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
			s.Calls, micros, float64(micros)/float64(max(1, s.Calls)), s.Rejected, s.Failed)
		fields = append(fields, infoField{"cmdstat_" + name, counts})
	}
	return fields
}

func errorFields(counts map[string]uint64) (fields []infoField) {
	for _, code := range slices.Sorted(maps.Keys(counts)) {
		fields = append(fields, infoField{"errorstat_" + code, fmt.Sprint("count=", counts[code])})
	}
	return fields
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

// memoryFields omits the sizes that the operating system does not report.
func memoryFields(s Stats) []infoField {
	used, peak := readHeap()
	fields := []infoField{{"used_memory", used}, {"used_memory_human", humanBytes(used)}}
	if resident, err := residentBytes(); err == nil {
		fields = append(fields,
			infoField{"used_memory_rss", resident},
			infoField{"used_memory_rss_human", humanBytes(resident)},
			infoField{"mem_fragmentation_ratio", fmt.Sprintf("%.2f", float64(resident)/float64(used))},
		)
	}
	if total, err := memlimit.FromSystem(); err == nil {
		fields = append(fields,
			infoField{"total_system_memory", total},
			infoField{"total_system_memory_human", humanBytes(total)},
		)
	}
	return append(fields,
		infoField{"used_memory_peak", peak},
		infoField{"used_memory_peak_human", humanBytes(peak)},
		infoField{"used_memory_peak_perc", fmt.Sprintf("%.2f%%", 100*float64(used)/float64(peak))},
		infoField{"maxmemory", s.MaxSize},
		infoField{"maxmemory_human", humanBytes(uint64(s.MaxSize))},
		infoField{"maxmemory_policy", s.evictionPolicy()},
	)
}

// evictionPolicy returns the closest policy of Redis.
func (s Stats) evictionPolicy() string {
	switch {
	case s.Cache.OnlyVolatile:
		return "volatile-lru"
	case s.Cache.Evicts:
		return "allkeys-lru"
	}
	return "noeviction"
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

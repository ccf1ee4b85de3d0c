//go:build e2e

package redis

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// BenchmarkCollections compares the CPU time that three nodes spend on a command for a hash with that for a
// string. Each of 16 clients has its own keys. The two commands alternate in short rounds, so that other
// load on the machine affects both alike.
//
//	go test -tags e2e ./test/redis -run '^$' -bench BenchmarkCollections -benchtime 10x
func BenchmarkCollections(b *testing.B) {
	nodes := cluster.Start(b, 3)
	clients := make([]*redis.Conn, 16)
	for i := range clients {
		clients[i] = connectTo(b, nodes.Node(i%3))
	}
	for _, size := range []struct{ fields, commands int }{{10, 2000}, {1000, 500}, {10_000, 100}} {
		for i, c := range clients {
			args := []string{"hset", fmt.Sprint("hash", i)}
			for field := range size.fields {
				args = append(args, fmt.Sprint("field", field), "0123456789")
			}
			cluster.Must(b, c.SetDeadline(time.Now().Add(time.Hour)))
			doOrRetry(b, c, args...)
		}
		for _, pair := range [][2]string{
			{"hset hash%d field5 0123456789", "incr count%d"}, {"hgetall hash%d", "get count%d"}, {"hget hash%d field5", "get count%d"},
		} {
			b.Run(fmt.Sprintf("%s/%d", strings.Fields(pair[0])[0], size.fields), func(b *testing.B) {
				var hash, plain time.Duration
				for b.Loop() {
					hash += costOf(b, nodes, clients, pair[0], size.commands)
					plain += costOf(b, nodes, clients, pair[1], 2000)
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(float64(hash.Microseconds())/float64(b.N), "cpu-µs/hash")
				b.ReportMetric(float64(plain.Microseconds())/float64(b.N), "cpu-µs/string")
				b.ReportMetric(float64(hash)/float64(plain), "ratio")
			})
		}
	}
}

// costOf sends a command count times in total, and returns the CPU time of the nodes per command.
func costOf(b *testing.B, nodes *cluster.Cluster, clients []*redis.Conn, format string, count int) time.Duration {
	return costOfEach(b, nodes, clients, func(client int) string { return fmt.Sprintf(format, client) }, count)
}

// costOfEach is like costOf, but calls line for each command.
func costOfEach(b *testing.B, nodes *cluster.Cluster, clients []*redis.Conn, line func(client int) string, count int) time.Duration {
	before := cpuTime(b, nodes)
	var sent atomic.Int64
	var running sync.WaitGroup
	for i, c := range clients {
		running.Go(func() {
			for sent.Add(1) <= int64(count) {
				args := strings.Fields(line(i))
				if _, err := c.Do(args...); err != nil {
					b.Errorf("%s: %v", args[0], err)
					return
				}
			}
		})
	}
	running.Wait()
	return (cpuTime(b, nodes) - before) / time.Duration(count)
}

// cpuTime returns the CPU time of all threads of the nodes. Go does not end the threads of a node.
func cpuTime(b *testing.B, nodes *cluster.Cluster) (total time.Duration) {
	for _, n := range nodes.Nodes() {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", n.PID()))
		cluster.Must(b, err)
		for _, thread := range threads {
			text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/schedstat", n.PID(), thread.Name()))
			cluster.Must(b, err)
			nanoseconds, err := strconv.ParseInt(strings.Fields(string(text))[0], 10, 64)
			cluster.Must(b, err)
			total += time.Duration(nanoseconds)
		}
	}
	return total
}

// BenchmarkPagedCollections compares the CPU time that three nodes with 512 MB spend on a command for a
// million members with that for a thousand. Members are chosen at random.
//
//	go test -tags e2e ./test/redis -run '^$' -bench Paged -benchtime 3x
func BenchmarkPagedCollections(b *testing.B) {
	const small, large = 1000, 1_000_000
	b.Setenv("GOMEMLIMIT", "512000000")
	nodes := cluster.Start(b, 3)
	clients := make([]*redis.Conn, 64)
	for i := range clients {
		clients[i] = connectTo(b, nodes.Node(0))
		cluster.Must(b, clients[i].SetDeadline(time.Now().Add(time.Hour)))
		doOrRetry(b, clients[i], "select", "9")
	}
	for _, size := range []int{small, large} {
		for name, format := range map[string]string{"hset h": " m%[1]d %[1]d", "zadd z": " %[1]d m%[1]d", "rpush l": " m%d"} {
			for from := 0; from < size; from += 5000 {
				line := fmt.Append(nil, name, size)
				for i := from; i < min(size, from+5000); i++ {
					line = fmt.Appendf(line, format, i)
				}
				doOrRetry(b, clients[0], strings.Fields(string(line))...)
			}
		}
	}
	for _, count := range []int{1, 64} {
		for _, format := range []string{
			"hset h%d m%d %d", "hget h%[1]d m%d", "zadd z%d %d m%d", "zrank z%[1]d m%d", "lpush l%[1]d m%d", "rpop l%[1]d",
		} {
			costAt := func(b *testing.B, size int) time.Duration {
				line := func(int) string { return fmt.Sprintf(format, size, rand.IntN(size), rand.IntN(size)) }
				return costOfEach(b, nodes, clients[:count], line, 300+20*count)
			}
			b.Run(fmt.Sprintf("%s/clients=%d", strings.Fields(format)[0], count), func(b *testing.B) {
				var atSmall, atLarge time.Duration
				for b.Loop() {
					atSmall += costAt(b, small)
					atLarge += costAt(b, large)
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(float64(atSmall.Microseconds())/float64(b.N), "cpu-µs/thousand")
				b.ReportMetric(float64(atLarge.Microseconds())/float64(b.N), "cpu-µs/million")
				b.ReportMetric(float64(atLarge)/float64(atSmall), "ratio")
			})
		}
	}
}

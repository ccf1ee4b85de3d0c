//go:build linux

package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/bench/proc"
)

const trafficText = `
Three members have a secret and a database, and all clients use the first one. "bytes" is the traffic between
the members for one request, including IP headers. For the idle cluster, it is the traffic of one second. "millicores"
is the CPU time of the busiest member.`

const footprintText = `
The growth of one member for each key, tombstone or connection. Keys and tombstones count towards the size of the index,
which a node estimates, and connections towards its resident memory.`

const (
	trafficClients = 32
	trafficKeys    = 200
	// footprintConnections is enough to outweigh the variation of a node's heap.
	footprintConnections = 5000
)

// trafficRow is a workload of the part "sizing". In its commands, "key" and "value" are placeholders.
type trafficRow struct {
	name      string
	rate      int // requests per second
	commands  string
	valueSize int
}

var trafficRows = []trafficRow{
	{"GET", 200, "GET key", 0},
	{"GETEX of 4 KB", 200, "GETEX key EX 3600", 0},
	{"SET of 20 bytes", 200, "SET key value", 20},
	{"SET of 200 bytes", 200, "SET key value", 200},
	{"SET of 1 KB", 200, "SET key value", 1000},
	{"SET of 4 KB", 200, "SET key value", 4000},
	{"LPUSH and RPOP of 500 bytes", 100, "LPUSH jobs value, RPOP jobs", 500},
	{"SET of 1 KB", 1000, "SET key value", 1000},
	{"SET of 1 KB", 2500, "SET key value", 1000},
	{"SET of 20 bytes", 5000, "SET key value", 20},
	{"GET", 5000, "GET key", 0},
}

// footprintRow is a kind of key. Each of its commands runs on all keys, whose names start with that of the row.
type footprintRow struct {
	name     string
	keySize  int
	commands string
}

var footprintRows = []footprintRow{
	{"key of 40 bytes", 40, "SET key x"},
	{"key of 200 bytes", 200, "SET key x"},
	{"key of 40 bytes with a TTL", 40, "SET key x EX 3600"},
	{"tombstone of 40 bytes", 40, "SET key x, DEL key"},
}

// measureSizing measures the figures of sizing.md that do not depend on a memory limit.
func (b *bench) measureSizing(ctx context.Context, binary string) (traffic, footprint *table, err error) {
	secret := filepath.Join(b.dir, "sizing-secret")
	if output, err := exec.CommandContext(ctx, binary, "secret", secret).CombinedOutput(); err != nil {
		return nil, nil, fmt.Errorf("create a secret: %w: %s", err, output)
	}
	traffic = &table{header: []string{"request", "requests/s", "bytes", "millicores"}}
	footprint = &table{header: []string{"each", "bytes"}}
	program := rival{name: "snakes", program: binary}
	err = b.onFreshHosts(ctx, program, 0, func(s distantSystem) error {
		return b.addTrafficRows(ctx, s, traffic)
	}, "--secret-file", secret, "--open-to-clients")
	if err != nil {
		return traffic, nil, err
	}
	return traffic, footprint, b.onFreshHosts(ctx, program, 0, func(s distantSystem) error {
		return b.addFootprintRows(ctx, s, footprint)
	}, "--secret-file", secret, "--open-to-clients")
}

func (b *bench) addTrafficRows(ctx context.Context, s distantSystem, t *table) error {
	err := addTrafficRow(ctx, s, t, "none", b.warmup, func() (int, error) {
		return 0, sleepFor(ctx, b.idleTime)
	})
	if err != nil {
		return err
	}
	clients, err := dialSizingClients(ctx, s, trafficClients)
	defer closeAll(clients)
	if err != nil {
		return err
	}
	err = errors.Join(
		inPipelines(clients[0], trafficKeys, func(i string) { clients[0].add("SET", "key"+i, randomValue(4000)) }),
		inPipelines(clients[0], b.keys, func(string) { clients[0].add("LPUSH", "jobs", randomValue(500)) }),
	)
	for i := 0; i < len(trafficRows) && err == nil; i++ {
		row := trafficRows[i]
		err = addTrafficRow(ctx, s, t, row.name, b.warmup, func() (int, error) {
			return row.run(ctx, clients, b.duration)
		})
	}
	return err
}

// addTrafficRow lets earlier work finish, and then measures load, which returns its number of requests.
func addTrafficRow(
	ctx context.Context, s distantSystem, t *table, name string, pause time.Duration, load func() (int, error),
) error {
	if err := sleepFor(ctx, pause); err != nil {
		return err
	}
	sentBefore, cpuBefore, err := readTraffic(s)
	if err != nil {
		return err
	}
	began := time.Now()
	requests, err := load()
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	seconds := time.Since(began).Seconds()
	sent, cpu, err := readTraffic(s)
	if err != nil {
		return err
	}
	for i := range cpu {
		cpu[i] -= cpuBefore[i]
	}
	units := float64(requests)
	if requests == 0 {
		units = seconds
	}
	t.addRow(name, formatCount(float64(requests)/seconds), formatCount(float64(sent-sentBefore)/units),
		formatCount(float64(slices.Max(cpu).Milliseconds())/seconds))
	return nil
}

// readTraffic returns the bytes that all members have sent to each other, and the CPU time of each one.
func readTraffic(s distantSystem) (sent uint64, cpu []time.Duration, _ error) {
	_, pids := s.runningServers()
	for _, pid := range pids {
		usage, usageErr := proc.Of(pid)
		bytes, sentErr := proc.Sent(pid, "eth0") // clients use the loopback device
		if err := errors.Join(usageErr, sentErr); err != nil {
			return 0, nil, err
		}
		sent += bytes
		cpu = append(cpu, usage.CPU)
	}
	return sent, cpu, nil
}

// run sends requests at the row's rate, and returns their number. It takes longer than d if the cluster is slower.
func (r trafficRow) run(ctx context.Context, clients []*appClient, d time.Duration) (int, error) {
	interval := time.Second / time.Duration(r.rate)
	requests := int(d / interval)
	began := time.Now()
	return requests, inParallel(len(clients), func(first int) error {
		for i := first; i < requests; i += len(clients) {
			if err := sleepFor(ctx, time.Until(began.Add(time.Duration(i)*interval))); err != nil {
				return err
			}
			for command := range strings.SplitSeq(r.commands, ",") {
				words := strings.Fields(strings.Replace(command, "key", "key"+strconv.Itoa(i%trafficKeys), 1))
				if at := slices.Index(words, "value"); at >= 0 {
					words[at] = randomValue(r.valueSize)
				}
				if _, err := clients[first].add(words...).roundTrip(); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (b *bench) addFootprintRows(ctx context.Context, s distantSystem, t *table) error {
	before, err := proc.Of(s.processes[0].pid())
	if err != nil {
		return err
	}
	clients, err := dialSizingClients(ctx, s, min(b.keys, footprintConnections))
	defer closeAll(clients)
	if err != nil {
		return err
	}
	after, err := proc.Of(s.processes[0].pid())
	if err != nil {
		return err
	}
	t.addRow("connection", formatCount((float64(after.RSS)-float64(before.RSS))/float64(len(clients))))
	for _, row := range footprintRows {
		size, err := row.measure(s, clients[0], b.keys)
		if err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
		t.addRow(row.name, formatCount(size))
	}
	return nil
}

// measure returns the growth of the index for each of count keys.
func (r footprintRow) measure(s distantSystem, c *appClient, count int) (float64, error) {
	before, err := readIndexSize(s)
	if err != nil {
		return 0, err
	}
	for command := range strings.SplitSeq(r.commands, ",") {
		words := strings.Fields(command)
		err := inPipelines(c, count, func(number string) {
			words[1] = fmt.Sprintf("%s%0*s", r.name, r.keySize-len(r.name), number)
			c.add(words...)
		})
		if err != nil {
			return 0, err
		}
	}
	after, err := readIndexSize(s)
	return (after - before) / float64(count), err
}

func readIndexSize(s distantSystem) (float64, error) {
	response, err := s.httpClient().Get(s.servers[0] + "/-/metrics")
	if err != nil {
		return 0, err
	}
	metrics, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return 0, err
	}
	return parseMetric(metrics, "snakes_index_bytes")
}

// dialSizingClients connects to the database on the first member. The caller must close the clients, even
// after an error.
func dialSizingClients(ctx context.Context, s distantSystem, count int) (clients []*appClient, _ error) {
	for range count {
		conn, err := s.hosts.Dial(ctx, "tcp", strings.TrimPrefix(s.servers[0], "http://"))
		if err != nil {
			return clients, err
		}
		c := &appClient{conn: conn, reader: redis.NewReader(bufio.NewReader(conn))}
		clients = append(clients, c)
		if _, err := c.add("SELECT", benchDatabase).roundTrip(); err != nil {
			return clients, err
		}
	}
	return clients, nil
}

func closeAll(clients []*appClient) {
	for _, c := range clients {
		c.conn.Close()
	}
}

// randomValue returns bytes that cannot be compressed.
func randomValue(size int) string {
	value := make([]byte, size)
	rand.Read(value)
	return string(value)
}

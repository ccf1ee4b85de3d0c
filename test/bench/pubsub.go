//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

// idleSubscribers is the number of connections with which the memory of a subscriber is measured.
const idleSubscribers = 10_000

// messageWorkload is a pattern of publishers and subscribers on one channel.
type messageWorkload struct {
	name string
	// goal is the rate of deliveries to reach, relative to Valkey's. Zero means none.
	goal                    float64
	publishers, subscribers int
	// depth is the number of messages in a pipeline. A single publisher waits until all subscribers
	// have received a pipeline, because Valkey would otherwise buffer more than it can deliver.
	depth int
}

var messageWorkloads = []messageWorkload{
	{name: "PUBLISH, 1 publisher, 1 subscriber", publishers: 1, subscribers: 1, depth: 1},
	{name: "PUBLISH, 64 publishers, 1 subscriber", goal: 0.5, publishers: 64, subscribers: 1, depth: 1},
	{name: "PUBLISH to 1,000 subscribers", goal: 0.8, publishers: 1, subscribers: 1000, depth: 1},
	{name: "PUBLISH to 1,000 subscribers, pipeline of 16", goal: 0.8, publishers: 1, subscribers: 1000, depth: 16},
}

// notifiedWrites is a state of keyspace notifications in which the throughput of SET is measured.
type notifiedWrites struct {
	name, system string
	flags        string // notify-keyspace-events
	isSubscribed bool   // each node has a subscriber of all set events
}

// The first entry is the baseline. The other build need not support notifications.
var notifiedWritesPlan = []notifiedWrites{
	{name: "SET, no subscribers", system: "snakes"},
	{name: "SET, no subscribers", system: "other"},
	{name: "SET, notifications enabled, no subscribers", system: "snakes", flags: "EA"},
	{name: "SET, notifications enabled, a subscriber on each node", system: "snakes", flags: "EA", isSubscribed: true},
}

// pubSubOutcome is the results of the part "pubsub". Its maps are by the name of the system.
type pubSubOutcome struct {
	idleBytes map[string]float64 // the memory per idle subscriber
	messages  map[messageWorkload]map[string]*appSample
	writes    map[notifiedWrites]*appSample
}

// measurePubSub runs the chosen pub/sub workloads. After an error, it returns the results so far.
func (b *bench) measurePubSub(ctx context.Context, binary string, rivals []rival) (*pubSubOutcome, error) {
	const idleName = "idle subscribers"
	workloads := slices.DeleteFunc(slices.Clone(messageWorkloads), func(w messageWorkload) bool {
		return !b.chosen.MatchString(w.name)
	})
	measuresWrites := b.chosen.MatchString(notifiedWritesPlan[0].name)
	measuresIdle := b.chosen.MatchString(idleName)
	if len(workloads) == 0 && !measuresWrites && !measuresIdle {
		if len(b.parts) == 1 {
			return nil, fmt.Errorf("-work %s matches no workload", b.only)
		}
		return nil, nil
	}
	dir := filepath.Join(b.dir, "pubsub")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	running, stop, err := b.startRedisSystems(ctx, binary, dir, rivals)
	defer stop()
	if err != nil {
		return nil, err
	}
	o := &pubSubOutcome{
		idleBytes: make(map[string]float64),
		messages:  make(map[messageWorkload]map[string]*appSample),
	}
	brokers := slices.DeleteFunc(slices.Clone(running), func(s *system) bool { return s.name == "other" })
	for _, s := range brokers {
		if err := awaitDelivery(ctx, s); err != nil {
			return o, err
		}
		if !measuresIdle {
			continue
		}
		// This comes first, because a server reuses the memory that a load has left behind.
		bytes, err := measureIdleSubscribers(ctx, s)
		if err != nil {
			return o, fmt.Errorf("%s: %s: %w", idleName, s.name, err)
		}
		o.idleBytes[s.name] = bytes
		b.logProgress("%-44s %-7s %9.0f B each", idleName, s.name, bytes)
	}
	for _, w := range workloads {
		samples, err := b.runMessageRounds(ctx, brokers, w)
		if err != nil {
			return o, err
		}
		o.messages[w] = samples
	}
	if measuresWrites {
		o.writes, err = b.measureNotifiedWrites(ctx, running)
	}
	return o, err
}

// runMessageRounds runs all rounds of w on the systems, in turns.
func (b *bench) runMessageRounds(
	ctx context.Context, brokers []*system, w messageWorkload,
) (map[string]*appSample, error) {
	samples := make(map[string]*appSample)
	for range b.rounds {
		for _, s := range brokers {
			samples[s.name] = cmp.Or(samples[s.name], new(appSample))
			if err := b.runMessageRound(ctx, s, w, samples[s.name]); err != nil {
				return nil, fmt.Errorf("%s: %s: %w", w.name, s.name, err)
			}
		}
	}
	return samples, nil
}

// measureIdleSubscribers returns the servers' memory per connection with one channel of its own.
func measureIdleSubscribers(ctx context.Context, s *system) (float64, error) {
	before, err := s.readUsage()
	if err != nil {
		return 0, err
	}
	for id := range idleSubscribers {
		conn, err := subscribe(ctx, s, id, "idle:"+strconv.Itoa(id))
		if err != nil {
			return 0, err
		}
		defer conn.Close()
	}
	after, err := s.readUsage()
	return (float64(after.RSS) - float64(before.RSS)) / idleSubscribers, err
}

// measureNotifiedWrites runs all rounds of notifiedWritesPlan, in turns.
func (b *bench) measureNotifiedWrites(ctx context.Context, running []*system) (map[notifiedWrites]*appSample, error) {
	data := appData{"small:", 2000, baseSize}
	for _, s := range running {
		if s.name == "valkey" {
			continue
		}
		if err := storeAppData(ctx, s, data); err != nil {
			return nil, err
		}
	}
	samples := make(map[notifiedWrites]*appSample)
	for range b.rounds {
		for _, state := range notifiedWritesPlan {
			i := slices.IndexFunc(running, func(s *system) bool { return s.name == state.system })
			if i < 0 {
				continue
			}
			samples[state] = cmp.Or(samples[state], new(appSample))
			w := appWorkload{name: state.name, run: pipelineSets(data, 1)}
			if err := b.runNotifiedRound(ctx, running[i], state, w, samples[state]); err != nil {
				return nil, fmt.Errorf("%s: %w", w.name, err)
			}
		}
	}
	return samples, nil
}

// runNotifiedRound is runAppRound in the given state of notifications.
func (b *bench) runNotifiedRound(
	ctx context.Context, s *system, state notifiedWrites, w appWorkload, sample *appSample,
) (err error) {
	if state.flags != "" {
		if err := setNotifications(ctx, s, state.flags); err != nil {
			return err
		}
		defer func() { err = cmp.Or(err, setNotifications(ctx, s, "")) }()
	}
	if state.isSubscribed {
		for id := range nodes {
			conn, err := subscribe(ctx, s, id, "__keyevent@0__:set")
			if err != nil {
				return err
			}
			stop := discardMessages(conn)
			defer func() { err = cmp.Or(err, stop()) }()
		}
	}
	return b.runAppRound(ctx, s, w, sample)
}

func setNotifications(ctx context.Context, s *system, flags string) error {
	c, err := dialApp(ctx, s, 0)
	if err != nil {
		return err
	}
	defer c.conn.Close()
	return check(c.add("CONFIG", "SET", "notify-keyspace-events", flags).roundTrip())
}

const pubSubText = `
Publishers send 64-byte messages to the first node, and subscribers are spread over all nodes, starting with the second.
Valkey replies to PUBLISH before its replicas have the message, whereas snakes replies afterwards. "p50" and "p99" are
the time from sending a message until a subscriber has read it, and "CPU" is the servers' CPU time per delivery.`

func (o *pubSubOutcome) messageTable() *table {
	t := &table{header: []string{
		"workload", "system", "deliveries/s", "min–max", "× valkey", "goal", "p50", "p99", "CPU µs",
	}}
	for _, w := range messageWorkloads {
		for _, name := range systems {
			s := o.messages[w][name]
			if s == nil {
				continue
			}
			ratio := ""
			goal := ""
			if valkey := o.messages[w]["valkey"]; valkey != nil && name == "snakes" {
				ratio = formatRatio(s.throughput(), valkey.throughput())
			}
			if name == "snakes" && w.goal > 0 {
				goal = fmt.Sprintf("%.2f", w.goal)
			}
			t.addRow(w.name, name, formatCount(s.throughput()), s.formatRange(), ratio, goal,
				formatDuration(s.latencies.quantile(0.5)), formatDuration(s.latencies.quantile(0.99)), s.formatCPU())
		}
	}
	return t
}

func (o *pubSubOutcome) idleTable() *table {
	t := &table{header: []string{"system", "memory of " + formatCount(idleSubscribers) + " idle subscribers", "each"}}
	for _, name := range systems {
		if bytes, isMeasured := o.idleBytes[name]; isMeasured {
			t.addRow(name, formatMegabytes(uint64(max(0, bytes)*idleSubscribers)), formatCount(bytes)+" B")
		}
	}
	return t
}

func (o *pubSubOutcome) writeTable() *table {
	t := &table{header: []string{"workload", "system", "writes/s", "min–max", "× first row", "CPU µs"}}
	for _, state := range notifiedWritesPlan {
		if s := o.writes[state]; s != nil {
			ratio := formatRatio(s.throughput(), o.writes[notifiedWritesPlan[0]].throughput())
			t.addRow(state.name, state.system, formatCount(s.throughput()), s.formatRange(), ratio, s.formatCPU())
		}
	}
	return t
}

//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

const failureText = `
What the clients of the two healthy servers notice when the third one fails. "owner" is the owner of the
database, or the leader of etcd. "longest wait" includes retries, and is followed by its maximum over the rounds. "p90"
is for the requests after the fifth second of a slowdown. Both are medians of the rounds. "HTTP" uses plain keys, for
which the owner is a member like any other, and "atomic" uses the Redis protocol.`

const (
	// Each server has failureClients, which send about 200 requests per second together.
	failureClients = 10
	failurePause   = 50 * time.Millisecond
	// leadTime is how long the clients run before the failure, and settleTime how long a cluster has to adapt to it.
	leadTime   = time.Second
	settleTime = 5 * time.Second
	// etcdTimeout is when a client of etcd retries. A request that its lost leader has received would take 7 s to fail.
	etcdTimeout = 250 * time.Millisecond
)

// failure impairs one server until heal is called.
type failure struct {
	name      string
	hitsOwner bool
	isSilent  bool
	inject    func(s distantSystem, victim int) (heal func())
}

var failures = []failure{
	{name: "member vanishes", isSilent: true, inject: losePackets(1)},
	{name: "member freezes", isSilent: true, inject: freeze},
	{name: chartedFailure, hitsOwner: true, isSilent: true, inject: losePackets(1)},
	{name: "owner freezes", hitsOwner: true, isSilent: true, inject: freeze},
	{name: "member runs 5% of the time", inject: throttle},
	{name: "owner runs 5% of the time", hitsOwner: true, inject: throttle},
	{name: "owner loses 5% of its packets", hitsOwner: true, inject: losePackets(0.05)},
}

func losePackets(share float64) func(distantSystem, int) func() {
	return func(s distantSystem, victim int) func() {
		s.hosts.ShapeHost(victim, cluster.Link{Loss: share})
		return func() { s.hosts.Shape(cluster.Link{}) }
	}
}

func freeze(s distantSystem, victim int) func() {
	p := s.processes[victim]
	_ = p.signal(syscall.SIGSTOP) // runFailure reports a server that has exited
	return func() { _ = p.signal(syscall.SIGCONT) }
}

func throttle(s distantSystem, victim int) func() {
	return cluster.Throttle(s.processes[victim].pid(), 5*time.Millisecond)
}

// timeline has the requests of the healthy servers in one round.
type timeline struct {
	mu       sync.Mutex // guards the fields below during the round
	requests []timedRequest
	retries  int
}

// timedRequest is a request that has succeeded. sent counts from the failure.
type timedRequest struct{ sent, took time.Duration }

// from returns the sorted latencies of the requests that finished after the given time.
func (l *timeline) from(start time.Duration) (all latencies) {
	for _, r := range l.requests {
		if r.sent+r.took >= start {
			all = append(all, r.took)
		}
	}
	slices.Sort(all)
	return all
}

func (l *timeline) longest() time.Duration { return l.from(0).quantile(1) }

// contestant is a program, and the kind of client that uses it.
type contestant struct {
	program rival
	client  latencyWorkload
}

func (c contestant) String() string { return strings.TrimSpace(c.program.name + " " + c.client.name) }

// contestantsOf returns each build of snakes with both kinds of database, and etcd.
func contestantsOf(binary string, rivals []rival) (all []contestant) {
	for _, program := range distantPrograms(binary, rivals) {
		if program.name == "etcd" {
			all = append(all, contestant{program: program})
			continue
		}
		all = append(all,
			contestant{program, latencyWorkload{name: "HTTP", usesHTTP: true}},
			contestant{program, latencyWorkload{name: "atomic", usesDatabase: true}})
	}
	return all
}

// measureFailures runs the chosen failures on snakes and its rivals, and draws the chart.
func (b *bench) measureFailures(ctx context.Context, binary string, rivals []rival) (*table, error) {
	t := &table{header: []string{"failure", "system", "longest wait", "maximum", "p90", "retries"}}
	var curves []curve
	for _, f := range failures {
		if !b.chosen.MatchString(f.name) {
			continue
		}
		for _, c := range contestantsOf(binary, rivals) {
			var rounds []*timeline
			for range b.rounds {
				err := b.onFreshHosts(ctx, c.program, 0, func(s distantSystem) error {
					round, err := b.runFailure(ctx, s, f, c.client)
					rounds = append(rounds, round)
					return err
				})
				if err != nil {
					return t, fmt.Errorf("%s: %s: %w", f.name, c, err)
				}
			}
			slices.SortFunc(rounds, func(a, b *timeline) int { return cmp.Compare(a.longest(), b.longest()) })
			t.addRow(append([]string{f.name, c.String()}, summarizeRounds(rounds)...)...)
			b.logProgress("%v", t.rows[len(t.rows)-1])
			if f.name == chartedFailure && c.program.name != "other" {
				curves = append(curves, curve{c.String(), rounds[len(rounds)/2]})
			}
		}
	}
	if b.out == "" || curves == nil {
		return t, nil
	}
	return t, os.WriteFile(filepath.Join(b.out, chartFile), drawChart(curves), 0o644)
}

// summarizeRounds returns the figures of a row. rounds is sorted by the longest wait.
func summarizeRounds(rounds []*timeline) []string {
	var longest, p90s latencies
	retries := 0
	for _, round := range rounds {
		longest = append(longest, round.longest())
		p90s = append(p90s, round.from(settleTime).quantile(0.9))
		retries += round.retries
	}
	slices.Sort(p90s)
	return []string{
		formatDuration(longest.quantile(0.5)), formatDuration(longest.quantile(1)),
		formatDuration(p90s.quantile(0.5)), strconv.Itoa(retries),
	}
}

// onFreshHosts calls use with a new cluster, which remembers no earlier failure or distance.
func (b *bench) onFreshHosts(
	ctx context.Context, program rival, roundTrip time.Duration, use func(distantSystem) error, flags ...string,
) error {
	runtime.LockOSThread() // see measureLatency
	defer runtime.UnlockOSThread()
	dir, err := os.MkdirTemp(b.dir, "hosts")
	if err != nil {
		return err
	}
	hosts, err := cluster.NewHosts(nodes)
	if err != nil {
		return err
	}
	defer hosts.Close()
	hosts.Shape(cluster.Link{Delay: roundTrip / 2})
	s := newDistantSystem(hosts, program.name, program.program, dir, 9000, flags...)
	defer s.close()
	if err := s.start(ctx); err != nil {
		return err
	}
	return use(s)
}

// runFailure runs clients on all servers, and injects a failure.
func (b *bench) runFailure(ctx context.Context, s distantSystem, f failure, w latencyWorkload) (*timeline, error) {
	victim, err := s.bestServer()
	if err != nil {
		return nil, err
	}
	keys, err := storeThroughOwner(ctx, s, victim, w)
	if err != nil {
		return nil, err
	}
	if !f.hitsOwner {
		victim = (victim + 1) % nodes
	}
	return b.runFailureOf(ctx, s, victim, f, w, keys)
}

// runFailureOf is runFailure for a given server and existing keys. It kills that server at the end.
func (b *bench) runFailureOf(
	ctx context.Context, s distantSystem, victim int, f failure, w latencyWorkload, keys *sessions,
) (*timeline, error) {
	duration := b.duration
	if !f.isSilent {
		duration += settleTime
	}
	failsAt := time.Now().Add(leadTime)
	patience, stop := context.WithDeadline(ctx, failsAt.Add(duration+time.Minute))
	defer stop()
	round, cancel := context.WithDeadline(patience, failsAt.Add(duration))
	defer cancel()
	healthy := new(timeline)
	var clients, victims sync.WaitGroup
	for i := range nodes * failureClients {
		c := retryingClient{system: s, server: i % nodes, workload: w, keys: keys}
		c.hasShortTimeout = s.isEtcd() && f.isSilent
		if c.server == victim {
			victims.Go(func() { c.run(round, round, failsAt, new(timeline)) })
		} else {
			clients.Go(func() { c.run(patience, round, failsAt, healthy) })
		}
	}
	time.Sleep(time.Until(failsAt))
	heal := f.inject(s, victim)
	clients.Wait()
	heal()
	err := s.processes[victim].checkRunning()
	s.killServer(victim) // releases its clients
	victims.Wait()
	return healthy, cmp.Or(patience.Err(), err)
}

// storeThroughOwner stores keys through one server. In a database, those commits make it the owner.
func storeThroughOwner(ctx context.Context, s distantSystem, server int, w latencyWorkload) (*sessions, error) {
	c, err := s.connect(ctx, server, w)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	keys := &sessions{count: 200}
	for n := int64(0); n < keys.count && err == nil; n++ {
		err = c.do(storeRequest{isWrite: true, key: keys.next(), value: sessionValue})
	}
	return keys, err
}

// retryingClient reads and writes through one server, and reconnects after an error.
type retryingClient struct {
	system          distantSystem
	server          int
	workload        latencyWorkload
	keys            *sessions
	hasShortTimeout bool
	conn            latencyClient // zero while it is disconnected
}

// run adds requests to l until round is done. It retries each one until it succeeds or ctx is done.
func (c *retryingClient) run(ctx, round context.Context, failsAt time.Time, l *timeline) {
	defer c.disconnect()
	for sleepFor(round, time.Duration(rand.ExpFloat64()*float64(failurePause))) == nil {
		request := storeRequest{key: c.keys.next()}
		if rand.IntN(2) == 0 {
			request.isWrite = true
			request.value = sessionValue
		}
		sent := time.Now()
		retries := 0
		for c.try(ctx, request) != nil && sleepFor(ctx, 10*time.Millisecond) == nil {
			retries++
			c.disconnect()
		}
		l.mu.Lock()
		l.requests = append(l.requests, timedRequest{sent.Sub(failsAt), time.Since(sent)})
		l.retries += retries
		l.mu.Unlock()
	}
}

func (c *retryingClient) try(ctx context.Context, request storeRequest) error {
	if c.conn.requestConn == nil {
		conn, err := c.system.connect(ctx, c.server, c.workload)
		if err != nil {
			return err
		}
		c.conn = conn
	}
	if c.hasShortTimeout {
		c.conn.timeout = etcdTimeout
	}
	return c.conn.do(request)
}

func (c *retryingClient) disconnect() {
	if c.conn.requestConn != nil {
		c.conn.Close()
		c.conn = latencyClient{}
	}
}

//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/test/support/volume"
)

const (
	// rebootPause is the time between the readiness of one node and the reboot of the next.
	rebootPause = 10 * time.Second
	// warmTime is the duration of the warm baseline. It includes the syncs of files, which follow rests of 30 seconds.
	warmTime = time.Minute
	// A cluster has recovered after quietTime without a failed request, and the measurement stops after recoveryLimit.
	quietTime     = 15 * time.Second
	recoveryLimit = 5 * time.Minute
	// cachedFileBytes is what the warm-up counts for the file of one session.
	cachedFileBytes = 4096 + 1500
)

const rebootsText = `
Three nodes on ext4 with 500 IOPS and 60 MB/s each hold sessions of 1 KB. Clients send 1,000 requests per second for
random keys to the ready nodes, of which one in twenty is a SET. A request fails after one second. "ready" is the
longest start of a node, and "recovered" is the time from the last start to the last failed request. "client
delay" is the longest delay of the benchmark's own schedule. Above a second, it makes requests fail by itself.`

// rebootCase is one row of the table.
type rebootCase struct {
	name string
	// isPowerCut restarts all nodes together. isOversized gives the warm-up memory for half of the keys.
	isPowerCut, isOversized bool
	// deletesHalf deletes a random half of the keys first, which leaves gaps between the remaining files.
	deletesHalf bool
	// isCompared also measures the other build.
	isCompared bool
}

var rebootCases = []rebootCase{
	{name: "rolling reboot"},
	{name: "power cut", isPowerCut: true, isCompared: true},
	{name: "twice the data", isOversized: true, isCompared: true},
	{name: "half deleted", deletesHalf: true},
}

// rebootCluster is a system whose nodes each have a volume.
type rebootCluster struct {
	*system
	volumes []*volume.Volume
	keys    []string
	// program and memory apply to the next start of a node.
	program string
	memory  int
}

// measureReboots measures the cases that -work selects.
func (b *bench) measureReboots(ctx context.Context, binary string, rivals []rival) (*table, error) {
	t := &table{header: []string{
		"case", "system", "ready", "requests", "failed", "recovered", "p99", "p99 of the warm cluster",
		"client delay", "failed requests by their scheduled time",
	}}
	builds := []rival{{name: "snakes", program: binary}}
	for _, r := range rivals {
		if r.name == "other" && r.program != "" {
			builds = append(builds, r)
		}
	}
	var cases []rebootCase
	for _, c := range rebootCases {
		if b.chosen.MatchString(c.name) {
			cases = append(cases, c)
		}
	}
	if len(cases) == 0 {
		return t, nil
	}
	return t, b.measureRebootCases(ctx, t, cases, builds)
}

// measureRebootCases runs all cases and builds on the same files, and adds their rows to t.
func (b *bench) measureRebootCases(
	ctx context.Context, t *table, cases []rebootCase, builds []rival,
) (err error) {
	c, err := b.newRebootCluster()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.remove()) }()
	c.program = builds[0].program
	if err := c.changeKeys(ctx, c.keys, "SET", strings.Repeat("v", diskValueSize), "EX", "86400"); err != nil {
		return err
	}
	for _, one := range cases {
		if one.deletesHalf {
			rand.Shuffle(len(c.keys), func(i, j int) { c.keys[i], c.keys[j] = c.keys[j], c.keys[i] })
			if err := c.changeKeys(ctx, c.keys[b.keys/2:], "DEL"); err != nil {
				return err
			}
			c.keys = c.keys[:b.keys/2]
		}
		for i, build := range builds {
			if i > 0 && !one.isCompared {
				break
			}
			c.program = build.program
			cells, err := c.measure(ctx, one)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", one.name, build.name, err)
			}
			row := append([]string{one.name, build.name}, cells...)
			t.addRow(row...)
			b.logProgress("%s", strings.Join(row, " | "))
		}
	}
	return nil
}

func (b *bench) newRebootCluster() (*rebootCluster, error) {
	ports, err := freePorts(nodes)
	if err != nil {
		return nil, err
	}
	c := &rebootCluster{system: &system{name: "snakes", servers: loopbackURLs(ports), ready: checkSnakes}}
	for i := range b.keys {
		c.keys = append(c.keys, "session:"+strconv.Itoa(i))
	}
	for range nodes {
		v, err := b.createVolume()
		if err != nil {
			return nil, errors.Join(err, c.remove())
		}
		c.volumes = append(c.volumes, v)
	}
	starts := 0
	c.launch = func(i int) (*process, error) {
		name := fmt.Sprint("n", i)
		line := []string{
			fmt.Sprint("GOMEMLIMIT=", max(c.memory, 256<<20)), c.program,
			"--port", fmt.Sprint(ports[i]), "--data", c.volumes[i].Dir + "/data", "--cluster", "bench", "--name", name,
		}
		if i > 0 {
			line = append(line, "--join", loopback(ports[0]))
		}
		line = append(line, "--atomic-db", "0") // the other build may need it
		starts++
		return startProcess(name, filepath.Join(b.dir, fmt.Sprintf("reboots-%s-%d.log", name, starts)), "env", line...)
	}
	return c, nil
}

func (c *rebootCluster) remove() (err error) {
	c.close()
	for _, v := range c.volumes {
		err = errors.Join(err, v.Close())
	}
	return err
}

// limit sets the speed of all volumes.
func (c *rebootCluster) limit(speed volume.Speed) (err error) {
	for _, v := range c.volumes {
		err = errors.Join(err, v.Limit(speed))
	}
	return err
}

// startWarm starts all nodes while their volumes are unlimited.
func (c *rebootCluster) startWarm(ctx context.Context, isOversized bool) error {
	c.memory = 2 << 30
	if isOversized {
		c.memory = len(c.keys) * cachedFileBytes
	}
	if err := c.start(ctx); err != nil {
		return err
	}
	return waitFor(ctx, startLimit, "the database and the warm-ups", func() error {
		for _, p := range c.processes {
			log, err := os.ReadFile(p.log)
			if err != nil || bytes.Contains(log, []byte("not cached")) && !bytes.Contains(log, []byte("loaded the")) {
				return errors.Join(fmt.Errorf("%s is warming up", p.name), err)
			}
		}
		return sendOnce(ctx, c.system, "INCR", "hot")
	})
}

// stopAll stops all nodes once they have written their files.
func (c *rebootCluster) stopAll(ctx context.Context) error {
	err := c.limit(volume.Speed{})
	for i := range c.servers {
		hasFiles := func() error { return checkNoBacklog(ctx, &system{servers: c.servers[i:]}) }
		err = errors.Join(err, waitFor(ctx, coldStartLimit, "the files", hasFiles))
	}
	for _, p := range c.processes {
		err = errors.Join(err, p.stop())
	}
	return err
}

// changeKeys starts the cluster, sends a command for each key, and stops the cluster.
func (c *rebootCluster) changeKeys(ctx context.Context, keys []string, command string, args ...string) error {
	const pipeline = 200
	if err := c.startWarm(ctx, false); err != nil {
		return err
	}
	client, err := dialApp(ctx, c.system, 0)
	if err != nil {
		return err
	}
	defer client.conn.Close()
	for i, key := range keys {
		client.add(append([]string{command, key}, args...)...)
		if client.pending == pipeline || i == len(keys)-1 {
			if err := check(client.roundTrip()); err != nil {
				return err
			}
		}
	}
	return c.stopAll(ctx)
}

// measure returns the cells for one case and the current program.
func (c *rebootCluster) measure(ctx context.Context, one rebootCase) ([]string, error) {
	cached := volume.Small
	cached.HasFreeReads = true
	if err := errors.Join(c.startWarm(ctx, one.isOversized), c.limit(cached)); err != nil {
		return nil, err
	}
	load := startSessionLoad(ctx, c.servers, c.keys)
	defer load.stop()
	baseline := warmTime
	if one.isCompared { // these cases have no goal for the p99
		baseline = rebootPause
	}
	if err := sleepFor(ctx, baseline); err != nil {
		return nil, err
	}
	warm := load.cut()
	groups := [][]int{{0}, {1}, {2}}
	if one.isPowerCut {
		groups = [][]int{{0, 1, 2}}
	}
	var started time.Time
	var slowest time.Duration
	var events []sessionEvent
	for _, group := range groups {
		name := fmt.Sprint("n", group[0])
		if one.isPowerCut {
			name = "all nodes"
		}
		events = append(events, sessionEvent{"the stop of " + name, time.Now()})
		var err error
		if started, err = c.reboot(ctx, load, group, one.isPowerCut); err != nil {
			return nil, err
		}
		events = append(events,
			sessionEvent{"the start of " + name, started}, sessionEvent{"the readiness of " + name, time.Now()})
		slowest = max(slowest, time.Since(started))
		if err := sleepFor(ctx, rebootPause); err != nil {
			return nil, err
		}
	}
	for ctx.Err() == nil && time.Since(started) < recoveryLimit &&
		(load.sinceFailure() < quietTime || time.Since(started) < slowest+quietTime) {
		time.Sleep(time.Second) // polls the load
	}
	recovered := formatDuration(max(0, time.Since(started)-load.sinceFailure()))
	if load.sinceFailure() < quietTime {
		recovered = "not within " + formatDuration(recoveryLimit)
	}
	load.stop()
	cold := load.cut()
	return []string{
		formatDuration(slowest), strconv.Itoa(len(cold.calls)), strconv.Itoa(len(cold.failures)), recovered,
		formatDuration(cold.calls.quantile(0.99)), formatDuration(warm.calls.quantile(0.99)),
		formatDuration(cold.delay), describeFailures(cold.failures, events),
	}, c.stopAll(ctx)
}

// reboot restarts the nodes of group with an empty page cache, and gives each one clients when it is ready. It returns
// when all are ready, with the time of their start.
func (c *rebootCluster) reboot(
	ctx context.Context, load *sessionLoad, group []int, isPowerCut bool,
) (started time.Time, err error) {
	for _, i := range group {
		load.withdraw(i)
	}
	for _, i := range group {
		if isPowerCut {
			err = errors.Join(err, c.volumes[i].Cut())
			c.killServer(i)
		} else {
			err = errors.Join(err, c.processes[i].stop())
		}
	}
	cold := volume.Small
	cold.HasFreeRereads = true
	for _, i := range group {
		v := c.volumes[i]
		err = errors.Join(err, v.Limit(volume.Speed{}), v.Restore(), v.Limit(cold))
	}
	started = time.Now()
	for _, i := range group {
		err = errors.Join(err, c.restartServer(i))
	}
	if err != nil {
		return started, err
	}
	return started, waitFor(ctx, coldStartLimit, "the reboot", func() (err error) {
		for _, i := range group {
			_, unready := getBody(ctx, c.servers[i]+"/-/ready")
			if unready == nil {
				load.serve(i)
			}
			err = errors.Join(err, unready)
		}
		return err
	})
}

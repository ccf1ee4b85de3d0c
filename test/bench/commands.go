//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// highMultiple is the multiple of Valkey's CPU time above which the summary counts a row.
	highMultiple = 5
	worstRows    = 10

	// A server has finished its background work when it uses less than idleCPU in settleStep.
	settleStep    = 250 * time.Millisecond
	idleCPU       = 6 * time.Millisecond
	maxSettleTime = 15 * time.Second
)

const commandsText = `
The CPU time of one node with a database and of one Valkey for each command, in microseconds. Both sync each
write before its reply. One client sends pipelines of 16, or single commands if they visit 100,000 members.`

// commandCost is the CPU time of one repetition of a row, in microseconds.
type commandCost struct {
	commandRow
	snakes, valkey float64
}

func (c commandCost) multiple() float64 { return c.snakes / c.valkey }

type commandCosts []commandCost

func (costs commandCosts) table() *table {
	t := &table{header: []string{"Command", "Input", "snakes, µs", "Valkey, µs", "Multiple"}}
	for _, c := range costs {
		t.addRow(c.name, c.describeInput(),
			formatMicroseconds(c.snakes), formatMicroseconds(c.valkey), fmt.Sprintf("%.1f", c.multiple()))
	}
	return t
}

func formatMicroseconds(v float64) string {
	if v >= 1000 {
		return formatCount(v)
	}
	return formatDigits(v)
}

func (costs commandCosts) descending() commandCosts {
	return slices.SortedStableFunc(slices.Values(costs), func(a, b commandCost) int {
		return cmp.Compare(b.multiple(), a.multiple())
	})
}

func (costs commandCosts) worst() commandCosts {
	return costs.descending()[:min(worstRows, len(costs))]
}

// summary needs at least one row.
func (costs commandCosts) summary() string {
	sorted := costs.descending()
	median := (sorted[(len(sorted)-1)/2].multiple() + sorted[len(sorted)/2].multiple()) / 2
	var high, highReads int
	for _, c := range costs {
		if c.multiple() > highMultiple {
			high++
			if c.isRead() {
				highReads++
			}
		}
	}
	return fmt.Sprintf("The median of the %d rows is %.1f times Valkey's CPU time. ", len(costs), median) +
		fmt.Sprintf("Rows above %d: %d, of which reads: %d.", highMultiple, high, highReads)
}

// measureCommands runs each chosen row on a single node and on a single Valkey, in turns.
func (b *bench) measureCommands(ctx context.Context, binary string, rivals []rival) (costs commandCosts, err error) {
	rows := slices.DeleteFunc(planCommands(), func(r commandRow) bool { return !b.chosen.MatchString(r.String()) })
	if len(rows) == 0 {
		return nil, fmt.Errorf("-work %s matches no row", b.only)
	}
	at := slices.IndexFunc(rivals, func(r rival) bool { return r.name == "valkey" && r.version != "" })
	if at < 0 {
		return nil, errors.New("this part needs valkey-server; install it, or pass its path with -valkey")
	}
	dir := filepath.Join(b.dir, "commands")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	node, err := startSingle(ctx, "snakes", dir, binary, "--data", filepath.Join(dir, "snakes"),
		"--atomic-db", benchDatabase)
	if err != nil {
		return nil, err
	}
	defer node.close()
	valkey, err := startSingle(ctx, "valkey", dir, rivals[at].program, "--dir", dir, "--bind", "127.0.0.1",
		"--appendonly", "yes", "--appendfsync", "always", "--save", "")
	if err != nil {
		return nil, err
	}
	defer valkey.close()
	for _, row := range rows {
		c := commandCost{commandRow: row}
		if c.snakes, err = node.measure(ctx, row, b.rowTime); err != nil {
			return costs, fmt.Errorf("%s on snakes: %w", row, err)
		}
		if c.valkey, err = valkey.measure(ctx, row, b.rowTime); err != nil {
			return costs, fmt.Errorf("%s on Valkey: %w", row, err)
		}
		b.logProgress("%-44s %9.1f µs %5.1f × Valkey", row, c.snakes, c.multiple())
		costs = append(costs, c)
	}
	return costs, nil
}

// singleServer is a node or a Valkey without peers, and its only client.
type singleServer struct {
	process *process
	client  *appClient // nil until the server is ready
}

// startSingle starts a server on a free port, and stores the data of the rows. The caller must close it.
func startSingle(ctx context.Context, name, dir, program string, args ...string) (*singleServer, error) {
	ports, err := freePorts(1)
	if err != nil {
		return nil, err
	}
	args = append(args, "--port", strconv.Itoa(ports[0]))
	p, err := startProcess(name, filepath.Join(dir, name+".log"), program, args...)
	if err != nil {
		return nil, err
	}
	s := &singleServer{process: p}
	err = waitFor(ctx, startLimit, name+" to be ready", func() error {
		return cmp.Or(p.checkRunning(), s.connect(ctx, ports[0]))
	})
	if err == nil {
		err = storeCommandData(s.client)
	}
	if err == nil {
		_, err = s.settle(ctx)
	}
	if err != nil {
		s.close()
		return nil, fmt.Errorf("prepare %s: %w", name, err)
	}
	return s, nil
}

func (s *singleServer) connect(ctx context.Context, port int) error {
	c, err := dialApp(ctx, &system{servers: loopbackURLs([]int{port})}, 0)
	if err != nil {
		return err
	}
	if _, err := c.add("SELECT", benchDatabase).add("SET", "ready", "1").roundTrip(); err != nil {
		return errors.Join(err, c.conn.Close())
	}
	c.expectsMisses = true
	s.client = c
	return nil
}

func (s *singleServer) close() {
	s.process.kill()
	if s.client != nil {
		_ = s.client.conn.Close() // the server is gone
	}
}

// measure repeats a row for about the given duration, and returns the microseconds of CPU time for each repetition.
// That includes the background work that a write causes.
func (s *singleServer) measure(ctx context.Context, row commandRow, duration time.Duration) (float64, error) {
	readClock := s.cpuTime
	if row.isWrite() {
		readClock = func() (time.Duration, error) { return s.settle(ctx) }
	}
	row.queue(s.client) // loads the data into the caches
	if _, err := s.client.roundTrip(); err != nil {
		return 0, err
	}
	before, err := readClock()
	if err != nil {
		return 0, err
	}
	count := 0
	for end := time.Now().Add(duration); count == 0 || time.Now().Before(end); count += row.depth() {
		for range row.depth() {
			row.queue(s.client)
		}
		if _, err := s.client.roundTrip(); err != nil {
			return 0, err
		}
	}
	after, err := readClock()
	return (after - before).Seconds() * 1e6 / float64(count), cmp.Or(err, context.Cause(ctx))
}

// settle waits until the server is almost idle, and returns its CPU time.
func (s *singleServer) settle(ctx context.Context) (time.Duration, error) {
	last, err := s.cpuTime()
	for end := time.Now().Add(maxSettleTime); err == nil && time.Now().Before(end); {
		if err := sleepFor(ctx, settleStep); err != nil {
			return 0, err
		}
		previous := last
		if last, err = s.cpuTime(); last-previous < idleCPU {
			return last, err
		}
	}
	return 0, cmp.Or(err, fmt.Errorf("%s is still busy after %v without commands", s.process.name, maxSettleTime))
}

// cpuTime reads the server's CPU clock, because the steps of 10 ms in /proc are too coarse for a short row.
func (s *singleServer) cpuTime() (time.Duration, error) {
	const scheduledTime = 2 // Linux's CPUCLOCK_SCHED, which clock_getcpuclockid(3) combines with the process ID
	var now unix.Timespec
	if err := unix.ClockGettime(int32(^s.process.pid()<<3|scheduledTime), &now); err != nil {
		return 0, fmt.Errorf("read the CPU time of %s: %w", s.process.name, err)
	}
	return time.Duration(now.Nano()), nil
}

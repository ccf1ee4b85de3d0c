//go:build linux

package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/bench/proc"
)

//go:embed bullmq.cjs
var bullMQProgram string

const (
	queueBacklog  = 100_000
	soakRate      = 500
	soakIntervals = 15
	// failedFileSize is the offset from which the writes of a node with a failed disk return errors.
	failedFileSize = 200_000
)

const queueText = `
BullMQ has 100,000 waiting jobs of 400 bytes, and runs 64 at a time on one node. Each job adds another one. Valkey syncs
each write, but does not wait for its two replicas.`

const soakText = `
The same queue runs at 500 jobs per second, while the disk of one member rejects writes and its process keeps running.
Tombstones, memory and disk space are those of the node in use.`

// bullMQ is a running bullmq.cjs.
type bullMQ struct {
	in  io.Writer
	out io.Reader
}

// startBullMQ fills a queue on s. The program runs until ctx is done.
func (b *bench) startBullMQ(ctx context.Context, s *system, binary string) (*bullMQ, error) {
	if err := s.createDatabase(ctx, binary, benchDatabase); err != nil {
		return nil, err
	}
	port := s.servers[0][strings.LastIndexByte(s.servers[0], ':')+1:]
	cmd := exec.CommandContext(ctx, "node", "-e", bullMQProgram, port, benchDatabase, strconv.Itoa(queueBacklog))
	cmd.Stderr = b.progress
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = cmd.Wait() }) // it has been killed
	q := &bullMQ{in, out}
	_, _, err := q.run(b.warmup, 0)
	return q, err
}

// run processes jobs for d, at the given rate or, if that is 0, as fast as possible.
func (q *bullMQ) run(d time.Duration, rate int) (jobs, failures int, err error) {
	if _, err = fmt.Fprintln(q.in, d.Milliseconds(), rate); err == nil {
		_, err = fmt.Fscanln(q.out, &jobs, &failures)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("run BullMQ, which must be in NODE_PATH: %w", err)
	}
	return jobs, failures, nil
}

// measureQueues runs BullMQ on snakes, the other build and Valkey, in turns.
func (b *bench) measureQueues(ctx context.Context, binary string, rivals []rival) (*table, error) {
	dir := filepath.Join(b.dir, "queues")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	rivals = slices.DeleteFunc(slices.Clone(rivals), func(r rival) bool { return r.name == "etcd" })
	running, stop, err := b.startRedisSystems(ctx, binary, dir, rivals)
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	queues := make([]*bullMQ, len(running))
	samples := make([]appSample, len(running))
	for i := 0; i < len(running) && err == nil; i++ {
		queues[i], err = b.startBullMQ(ctx, running[i], binary)
	}
	for turn := 0; turn < b.rounds*len(running) && err == nil; turn++ {
		i := turn % len(running)
		err = b.runQueueRound(ctx, running[i], queues[i], &samples[i])
	}
	if err != nil {
		return nil, err
	}
	t := &table{header: []string{"system", "jobs/s", "min–max", "CPU µs"}}
	for i, s := range samples {
		t.addRow(running[i].name, formatCount(s.throughput()), s.formatRange(), s.formatCPU())
	}
	return t, nil
}

func (b *bench) runQueueRound(ctx context.Context, s *system, q *bullMQ, sample *appSample) error {
	before, beforeErr := s.readUsage()
	jobs, failures, err := q.run(b.duration, 0)
	after, afterErr := s.readUsage()
	if failures > 0 {
		err = fmt.Errorf("BullMQ reported %d errors on %s", failures, s.name)
	}
	sample.rounds = append(sample.rounds, float64(jobs)/b.duration.Seconds())
	sample.operations += jobs
	sample.cpu += after.CPU - before.CPU
	b.logProgress("%-44s %-7s %9.0f/s", "BullMQ", s.name, float64(jobs)/b.duration.Seconds())
	return errors.Join(beforeErr, err, afterErr, s.awaitQuietDisk(ctx))
}

// measureSoak runs BullMQ at a constant rate after the disk of a member has failed.
func (b *bench) measureSoak(ctx context.Context, binary string) (*table, error) {
	s, err := newSnakes("soak", binary, b.dir, nil)
	if err != nil {
		return nil, err
	}
	defer s.close()
	if err := s.start(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	q, err := b.startBullMQ(ctx, s, binary)
	if err != nil {
		return nil, err
	}
	limit := unix.Rlimit{Cur: failedFileSize, Max: failedFileSize}
	err = unix.Prlimit(s.processes[nodes-1].pid(), unix.RLIMIT_FSIZE, &limit, nil)
	t := &table{header: []string{"time", "vacated", "jobs/s", "errors", "tombstones", "index", "memory", "disk"}}
	for i := 0; i < soakIntervals && err == nil; i++ {
		err = b.runSoakInterval(ctx, s, q, t)
	}
	return t, err
}

// runSoakInterval adds a row to t.
func (b *bench) runSoakInterval(ctx context.Context, s *system, q *bullMQ, t *table) error {
	interval := b.soakTime / soakIntervals
	jobs, failures, err := q.run(interval, soakRate)
	metrics, metricsErr := getBody(ctx, s.servers[0]+"/-/metrics")
	tombstones, tombstonesErr := parseMetric(metrics, "snakes_tombstones")
	index, indexErr := parseMetric(metrics, "snakes_index_bytes")
	usage, usageErr := proc.Of(s.processes[0].pid())
	members, membersErr := getBody(ctx, s.servers[0]+"/-/members")
	row := []string{
		(time.Duration(len(t.rows)+1) * interval).String(),
		strconv.FormatBool(strings.Contains(string(members), `"vacant"`)),
		formatCount(float64(jobs) / interval.Seconds()),
		strconv.Itoa(failures),
		formatCount(tombstones),
		formatMegabytes(uint64(index)),
		formatMegabytes(usage.RSS),
		formatMegabytes(diskSpace(filepath.Join(b.dir, s.name+"0"))),
	}
	t.addRow(row...)
	b.logProgress("%s", strings.Join(row, " | "))
	return errors.Join(err, metricsErr, tombstonesErr, indexErr, usageErr, membersErr)
}

// diskSpace returns the space that the files in dir occupy. It skips those that are removed meanwhile.
func diskSpace(dir string) (bytes uint64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += 512 * uint64(info.Sys().(*syscall.Stat_t).Blocks)
		}
		return nil
	})
	return bytes
}

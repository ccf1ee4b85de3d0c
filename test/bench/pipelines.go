//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

const pipelineText = `
One connection to a database repeatedly sends a pipeline of 200 requests on different keys, and reads the
replies. "ratio" compares the rate with that of the first row for the same link and system.`

const pipelineDepth = 200

// pipelinedRequests lists the commands of each kind of request. The first is the baseline.
var pipelinedRequests = []string{
	"INCR key, EXPIRE key 600",
	"MULTI, INCR key, EXPIRE key 600, EXEC",
	"INCR key, PUBLISH news key",
	"MULTI, INCR key, PUBLISH news key, EXEC",
}

// measurePipelines measures each build of snakes with each of the links.
func (b *bench) measurePipelines(ctx context.Context, binary string, rivals []rival) (*table, error) {
	runtime.LockOSThread() // see measureLatency
	defer runtime.UnlockOSThread()
	t := &table{header: []string{"link", "system", "request", "requests/s", "ratio"}}
	for _, milliseconds := range b.links {
		run := linkRun{bench: b, link: time.Duration(milliseconds) * time.Millisecond}
		for _, p := range distantPrograms(binary, rivals) {
			if p.name == "etcd" {
				continue
			}
			if err := run.addPipelineRows(ctx, p, t); err != nil {
				return t, fmt.Errorf("%s with links of %v: %w", p.name, run.link, err)
			}
		}
	}
	return t, nil
}

// addPipelineRows starts a cluster, on which the kinds of request take turns.
func (r *linkRun) addPipelineRows(ctx context.Context, p rival, t *table) error {
	dir, err := os.MkdirTemp(r.dir, "pipelines")
	if err != nil {
		return err
	}
	hosts, err := cluster.NewHosts(nodes)
	if err != nil {
		return err
	}
	defer hosts.Close()
	roundTrip, err := r.delayLinks(ctx, hosts)
	if err != nil {
		return err
	}
	s := newDistantSystem(hosts, p.name, p.program, dir, 9000)
	defer s.close()
	if err := s.start(ctx); err != nil {
		return err
	}
	c, err := s.connect(ctx, 0, latencyWorkload{usesDatabase: true})
	if err != nil {
		return err
	}
	defer c.Close()
	conn := c.requestConn.(*valkeyConn).Conn
	if _, err := repeatPipeline(ctx, conn, pipelinedRequests[0], r.warmup); err != nil {
		return err
	}
	rates := make([]float64, len(pipelinedRequests))
	for range r.rounds {
		for i, request := range pipelinedRequests {
			rate, err := repeatPipeline(ctx, conn, request, r.duration)
			if err != nil {
				return fmt.Errorf("%s: %w", request, err)
			}
			rates[i] += rate / float64(r.rounds)
		}
	}
	for i, request := range pipelinedRequests {
		t.addRow(formatDuration(roundTrip), p.name, request, formatCount(rates[i]), formatDigits(rates[i]/rates[0]))
	}
	return nil
}

// repeatPipeline sends pipelines of a request for d, and returns the requests per second.
func repeatPipeline(ctx context.Context, c *redis.Conn, request string, d time.Duration) (float64, error) {
	var pipeline []byte
	replies := 0
	for i := range pipelineDepth {
		for line := range strings.SplitSeq(strings.ReplaceAll(request, "key", "k"+strconv.Itoa(i)), ",") {
			pipeline = redis.AppendCommand(pipeline, strings.Fields(line)...)
			replies++
		}
	}
	began := time.Now()
	requests := 0
	for ; time.Since(began) < d && ctx.Err() == nil; requests += pipelineDepth {
		_ = c.SetDeadline(time.Now().Add(time.Minute)) // the write fails too
		_, err := c.Write(pipeline)
		for i := 0; i < replies && err == nil; i++ {
			_, err = c.ReadReply()
		}
		if err != nil {
			return 0, err
		}
	}
	return float64(requests) / time.Since(began).Seconds(), ctx.Err()
}

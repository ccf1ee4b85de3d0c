//go:build system

package overload

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

var measuresSizing = flag.Bool("sizing", false, "run TestSizingRules, which takes 40 minutes")

// Tombstones reach their steady state within healthyTime. Within outageTime, the other nodes stop keeping them for
// the member that is down, and resume purging.
const (
	healthyTime = 12 * time.Minute
	outageTime  = 23 * time.Minute
	returnTime  = 2 * time.Minute
)

// churn creates count short-lived keys or jobs through the first node, and returns the number of errors.
type churn func(count int) (failed int)

// TestSizingRules runs the loads that sizing.md allows for nodes of 256 MB, in real time.
func TestSizingRules(t *testing.T) {
	if !*measuresSizing {
		t.Skip("tombstones need minutes to reach their steady state; pass -sizing")
	}
	for name, rule := range map[string]struct {
		rate  int
		start func(*sharedCluster) churn
	}{
		"expiring keys": {400, (*sharedCluster).startLimiter},
		"job queue":     {125, (*sharedCluster).startJobs},
		"cache":         {150, (*sharedCluster).startFullCache}, // see also -cache-time
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSharedCluster(t, "max-size=2GiB evict=true")
			create := rule.start(c)
			c.sustain("healthy", create, rule.rate, healthyTime)
			c.Node(2).Kill()
			c.sustain("one member down", create, rule.rate, outageTime)
			c.Node(2).Launch()
			c.sustain("member returning", create, rule.rate, returnTime)
			c.awaitThreeMembers()
		})
	}
}

// sustain creates keys at a rate per second. Each minute, it logs the highest memory use of the first two nodes so far.
func (c *sharedCluster) sustain(phase string, create churn, rate int, d time.Duration) {
	var sent, failed, minutes int
	var index, resident float64
	var sampledAt time.Time
	for began := time.Now(); minutes < int(d.Minutes()); time.Sleep(500 * time.Millisecond) {
		due := min(int(time.Since(began).Seconds()*float64(rate))-sent, 5*rate)
		failed += create(due)
		sent += due
		if time.Since(sampledAt) > 5*time.Second {
			sampledAt = time.Now()
			index = max(index, c.highestMetric("snakes_index_bytes"))
			resident = max(resident, c.highestMetric("process_resident_memory_bytes"))
		}
		if time.Since(began) > time.Duration(minutes+1)*time.Minute {
			minutes++
			c.t.Logf("%s, minute %d: %d sent, %d errors, %.0f tombstones; peak index %.0f of %.0f MB, peak RSS %.0f MB",
				phase, minutes, sent, failed, c.highestMetric("snakes_tombstones"),
				index/1e6, c.highestMetric("snakes_index_limit_bytes")/1e6, resident/1e6)
		}
	}
	if want := rate * int(d.Seconds()); failed > 0 || sent < want*95/100 {
		c.t.Errorf("%s: sent %d of %d, with %d errors", phase, sent, want, failed)
	}
}

// highestMetric returns the higher value of a metric on the two nodes that keep running.
func (c *sharedCluster) highestMetric(name string) (highest float64) {
	for _, n := range c.Nodes()[:2] {
		_, rest, _ := strings.Cut(n.Do("GET", "/-/metrics", "", "Authorization: Bearer admin"+tokenSuffix).Body, "\n"+name+" ")
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			c.t.Errorf("cannot read the metric %s of %s: %v", name, n, err)
		}
		highest = max(highest, value)
	}
	return highest
}

// newKey returns a name that takes 40 bytes with the prefix of its database.
func newKey() string { return fmt.Sprintf("%038x", rand.Uint64()) }

// pipelined returns a churn that sends the commands for each step in one pipeline.
func (c *sharedCluster) pipelined(application string, commandsFor func(count int) [][]string) churn {
	conn := c.dial(0, application)
	return func(count int) (failed int) {
		commands := commandsFor(count)
		var request []byte
		for _, command := range commands {
			request = redis.AppendCommand(request, command...)
		}
		_, err := conn.Write(request)
		cluster.Must(c.t, err)
		for range commands {
			_, err := conn.ReadReply()
			if _, isRejected := errors.AsType[redis.ServerError](err); !isRejected {
				cluster.Must(c.t, err)
			} else if failed++; failed == 1 {
				c.t.Log(err)
			}
		}
		return failed
	}
}

// startLimiter creates counters that live for a second. A script creates those of a step, which saves CPU time.
func (c *sharedCluster) startLimiter() churn {
	const script = `for _, key in ipairs(KEYS) do redis.call("incr", key) redis.call("expire", key, 1) end return 1`
	return c.pipelined("shop", func(count int) [][]string {
		command := []string{"eval", script, strconv.Itoa(count)}
		for range count {
			command = append(command, newKey())
		}
		return [][]string{command}
	})
}

func (c *sharedCluster) startFullCache() churn {
	create := c.pipelined("pages", func(count int) (commands [][]string) {
		for range count {
			commands = append(commands, []string{"set", newKey(), "page", "ex", "86400"})
		}
		return commands
	})
	for range 170 {
		if failed := create(1000); failed > 0 {
			c.t.Fatalf("%d keys were rejected while the cache was filled", failed)
		}
	}
	return create
}

// jobsProgram adds as many BullMQ jobs as each line of input says. It replies with the number of errors once at most
// 1,000 jobs are waiting.
const jobsProgram = `
const { Queue, Worker } = require('bullmq');
const connection = { host: '127.0.0.1', port: Number(process.argv[1]), password: process.argv[2], db: 9 };
const queue = new Queue('mail', { connection, defaultJobOptions: { removeOnComplete: true } });
let errors = 0;
const noteError = error => { errors++; console.error(error.message); };
for (let i = 0; i < 4; i++) {
  new Worker('mail', async () => {}, { connection, concurrency: 64 }).on('error', noteError);
}
require('node:readline').createInterface({ input: process.stdin }).on('close', process.exit).on('line', async line => {
  const jobs = Array.from({ length: Number(line) }, () => ({ name: 'job', data: { text: 'x'.repeat(400) } }));
  await queue.addBulk(jobs).catch(noteError);
  while (await queue.getWaitingCount().catch(noteError) > 1000) {
    await require('node:timers/promises').setTimeout(100);
  }
  console.log(errors);
  errors = 0;
});`

func (c *sharedCluster) startJobs() churn {
	cluster.NeedPrograms(c.t, "node")
	program := exec.CommandContext(c.t.Context(), "node", "-e", jobsProgram, strconv.Itoa(c.Node(0).Port), "jobs"+tokenSuffix)
	program.Stderr = os.Stderr
	in, inErr := program.StdinPipe()
	out, outErr := program.StdoutPipe()
	cluster.Must(c.t, errors.Join(inErr, outErr, program.Start()))
	c.t.Cleanup(func() { _ = program.Wait() }) // it has been killed
	replies := bufio.NewReader(out)
	return func(count int) (failed int) {
		_, writeErr := fmt.Fprintln(in, count)
		if _, err := fmt.Fscanln(replies, &failed); err != nil {
			c.t.Fatalf("run BullMQ, which must be in NODE_PATH: %v", errors.Join(writeErr, err))
		}
		return failed
	}
}

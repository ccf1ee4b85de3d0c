//go:build system && linux

package queues

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

var withValkey = flag.Bool("valkey", false, "also inject the twenty faults into Valkey with Sentinel")

// This is the only test of the package in a regular CI run, so it must stay short.
func TestBullMQFailsOverWithoutLosingAJob(t *testing.T) {
	t.Parallel()
	b := startSnakes(t)
	w := b.startWorkload(bullMQ)
	master := b.servers[b.awaitMaster()]
	w.applications[0].submit(bullMQ.burst)
	master.Kill()
	w.awaitProgress()
	w.stop()
	w.awaitSafeJobs()
}

func TestLibrariesFailOverFromAKilledNode(t *testing.T) {
	t.Parallel()
	b := startSnakes(t)
	b.startHAProxy()
	w := b.startWorkload(bullMQ, asynqLibrary, sidekiq, celery, rq, laravel, brpop, httpQueue)
	b.servers[b.awaitMaster()].Kill()
	w.awaitProgress()
	w.stop()
	w.awaitSafeJobs()
	for _, n := range b.Nodes()[:servers] {
		if strings.Contains(n.Log(), "redis command rejected") {
			t.Errorf("%s has rejected a command of a library", n)
		}
	}
}

func TestSentinelExamplesFailOverWithTLS(t *testing.T) {
	t.Parallel()
	b := startWithTLS(t)
	w := b.startWorkload(bullMQ, asynqLibrary, sidekiq, celery, rq)
	b.servers[b.awaitMaster()].Kill()
	w.awaitProgress()
}

func TestLibrariesLoseNoJobInAMixedCluster(t *testing.T) {
	t.Parallel()
	b := startMixedCluster(t)
	b.startHAProxy()
	w := b.startWorkload(bullMQ, asynqLibrary, laravel, brpop, httpQueue)
	for _, fault := range []string{"kill", "pause", "machine loss"} {
		master := b.awaitMaster()
		for _, a := range w.applications {
			a.submit(a.burst)
		}
		b.inject(fault, master)
		w.awaitProgress()
	}
	w.stop()
	w.awaitSafeJobs()
}

func TestConsumerGroupLibrariesFailOverFromAKilledNode(t *testing.T) {
	t.Parallel()
	b := startSnakes(t)
	b.startHAProxy()
	w := b.startWorkload(watermillLibrary, messenger)
	b.servers[b.awaitMaster()].Kill()
	w.awaitProgress()
	w.stop()
	w.awaitSafeJobs()
}

// The manual's example uses Predis, which raises an exception for every error. phpredis returns false for
// WRONGTYPE, as it does with Valkey.
func TestLaravelReportsAnEnqueueThatGetsAnError(t *testing.T) {
	t.Parallel()
	b := startSnakes(t)
	b.startHAProxy()
	if reply := b.send("127.0.0.1:6379/9", "set", "queues:default", "a string"); reply != "OK\n" {
		t.Fatalf("SET returned %q", reply)
	}
	producer := laravel
	producer.kinds = onlyImmediate
	a := b.startProducer(producer)
	a.submit(1)
	b.Await(patience, "the enqueue has a result", func() error {
		if len(a.find(func(j *job) bool { return j.isAcknowledged || j.hasFailed })) == 0 {
			return errors.New("the producer has printed no result")
		}
		return nil
	})
	if lost := a.missing("immediate"); len(lost) > 0 {
		t.Errorf("Laravel has acknowledged %q, which the cluster rejected", lost)
	}
}

func TestTwentyFaultsLoseNoJob(t *testing.T) {
	t.Parallel()
	b := startSnakes(t)
	b.startHAProxy()
	w := b.startWorkload(bullMQ, asynqLibrary, sidekiq, celery, rq, laravel, brpop, brpopWithoutRedelivery, httpQueue)
	w.runTwentyFaults()
	w.awaitSafeJobs()
}

// Valkey may lose jobs, so this test only requires that the libraries recover.
func TestTwentyFaultsOnValkey(t *testing.T) {
	if !*withValkey {
		t.Skip("pass -valkey to run this comparison")
	}
	t.Parallel()
	startValkey(t).startWorkload(bullMQ, asynqLibrary, sidekiq, celery, rq, brpop).runTwentyFaults()
}

// workload submits two jobs per second to each application, until stop is called.
type workload struct {
	*testbed
	applications []*application
	stop         func()
}

func (b *testbed) startWorkload(libraries ...library) *workload {
	w := &workload{testbed: b}
	for _, l := range libraries {
		a := b.startProducer(l)
		if l.isQueue() {
			a.startWorker()
		}
		w.applications = append(w.applications, a)
	}
	w.stop = sync.OnceFunc(cluster.Repeat(500*time.Millisecond, func() {
		for _, a := range w.applications {
			a.submit(1)
		}
	}))
	b.t.Cleanup(w.stop)
	w.awaitProgress()
	return w
}

func (w *workload) awaitProgress() {
	start := time.Now()
	for _, a := range w.applications {
		w.Await(patience, "all kinds of jobs run", func() error { return a.checkProgress(start) })
	}
	w.t.Logf("all libraries have run new jobs after %v", time.Since(start).Round(time.Second))
}

func (w *workload) awaitSafeJobs() {
	for _, a := range w.applications {
		w.Await(patience, "the acknowledged jobs have run", func() error {
			if missing := a.missing(a.safe...); len(missing) > 0 {
				return fmt.Errorf("%s has lost %q", a.name, missing)
			}
			return nil
		})
	}
}

// runTwentyFaults injects each fault during a burst of jobs, and logs the lost and repeated jobs.
func (w *workload) runTwentyFaults() {
	defer func() {
		for _, a := range w.applications {
			w.t.Log(a.summary())
		}
	}()
	random := rand.New(rand.NewPCG(cluster.Seed(), 0))
	for _, fault := range slices.Repeat([]string{"kill", "pause", "partition", "machine loss"}, 5) {
		master := w.awaitMaster()
		for _, a := range w.applications {
			a.submit(a.burst)
		}
		time.Sleep(time.Duration(50+random.IntN(200)) * time.Millisecond)
		w.t.Logf("%s: %s of %s", time.Now().Format(time.TimeOnly), fault, w.Node(master))
		w.inject(fault, master)
		time.Sleep(5 * time.Second) // for the applications to reconnect
	}
	w.awaitProgress()
	w.stop()
	isIncomplete := func(a *application) bool { return len(a.missing(allKinds...)) > 0 }
	deadline := time.Now().Add(3 * time.Minute)
	for slices.ContainsFunc(w.applications, isIncomplete) && time.Now().Before(deadline) {
		time.Sleep(time.Second)
	}
}

// inject causes a fault and repairs it. Each lasts long enough for a failover and for redelivery.
func (b *testbed) inject(fault string, machine int) {
	victim := b.servers[machine]
	peers := []int{(machine + 1) % servers, (machine + 2) % servers}
	switch fault {
	case "kill":
		victim.Kill()
		defer victim.Launch()
	case "pause":
		victim.Freeze()
		defer victim.Thaw()
	case "partition": // the applications still reach the victim
		b.Cut([]int{machine}, peers)
		defer b.Heal()
	case "machine loss": // replies in the kernel's buffers are lost, and no connection is reset
		b.Cut([]int{machine}, append([]int{appMachine}, peers...))
		victim.Kill()
		defer victim.Launch()
		defer b.Heal()
	}
	time.Sleep(8 * time.Second)
}

//go:build system && linux

package queues

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// failoverLimit is the longest pause that node/docs/failover.md allows.
const failoverLimit = 30 * time.Second

// frameworks is the directory of the drivers that package test/redis shares with this one.
const frameworks = "../../../redis/testdata/frameworks/"

// store describes an example that is not a job queue.
func store(name, section, driver string, packages ...string) library {
	return library{
		name: name, section: section, driver: driver, packages: packages, kinds: onlyImmediate, burst: 20,
		edits: []string{`(CACHE_)?TOKEN`, adminToken},
	}
}

var goRedis = store("go-redis", "libraries.md#go-redis", "goredis_client.go")

// sentinelRecipes returns the examples that support TLS and tokens.
func sentinelRecipes() []library {
	currentIoredis := store("ioredis 6", "libraries.md#ioredis", frameworks+"ioredis_client.mjs", ioredis6)
	currentIoredis.edits = slices.Concat(currentIoredis.edits, forIoredis6)
	// The two applications of BullMQ need separate queues.
	olderBullMQ := bullMQ
	olderBullMQ.name = "BullMQ with ioredis 5"
	olderBullMQ.section = "queues.md#bullmq"
	olderBullMQ.packages = []string{"bullmq@6.9.14", ioredis5}
	olderBullMQ.edits = []string{"TOKEN", adminToken, "db: 9", "db: 8"}
	// Sidekiq adds a long random delay to retries, which use the same connection as delayed jobs.
	quickSidekiq := sidekiq
	quickSidekiq.kinds = []string{"immediate", "delayed"}
	return []library{
		goRedis,
		store("Django", "redis.md#django", frameworks+"django_cache.py"),
		store("Rails", "redis.md#rails", frameworks+"rails_cache.rb"),
		store("Express", "libraries.md#node-redis", frameworks+"express_session.mjs", "express-session@1.19.0", "connect-redis@11.0.0", "redis@6.4.0"),
		store("ioredis 5", "libraries.md#ioredis", frameworks+"ioredis_client.mjs", ioredis5),
		currentIoredis, olderBullMQ, bullMQ, asynqLibrary, quickSidekiq, celery, rq,
	}
}

// failoverFault is a fault of node 0, which is the first Sentinel of every application.
type failoverFault struct {
	name   string
	master int // before the fault
	inject func(b *testbed)
}

// excludes reports whether the manual exempts a library from the limit. A Celery worker has no timeout while it waits
// for a job, and the kernel of a frozen node still answers TCP keepalives.
func (f failoverFault) excludes(l library) bool { return f.name == "freeze" && l.name == celery.name }

var failoverFaults = []failoverFault{
	{"shutdown", 0, func(b *testbed) { b.Node(0).Stop() }},
	{"crash", 0, func(b *testbed) { b.Node(0).Kill() }},
	{"partition", 0, func(b *testbed) { b.Cut([]int{0}, []int{1, 2}) }}, // the applications still reach node 0
	{"freeze", 0, func(b *testbed) { b.Node(0).Freeze() }},
	{"machine loss", 0, (*testbed).loseFirstMachine},
	{"Sentinel loss and handover", 1, func(b *testbed) {
		b.loseFirstMachine()
		time.Sleep(5 * time.Second) // until the cluster has noticed the loss
		b.runCommand(1, "drain")
	}},
}

func (b *testbed) loseFirstMachine() {
	b.Cut([]int{0}, []int{1, 2, appMachine})
	b.Node(0).Kill()
}

// TestFailoverTimes checks that no fault stops a Sentinel example of the manual for longer than failoverLimit. A
// job counts once it has run, so the limit covers producers and workers. The log has the times for the manual.
func TestFailoverTimes(t *testing.T) {
	for _, fault := range failoverFaults {
		t.Run(fault.name, func(t *testing.T) {
			t.Run("TLS and tokens", func(t *testing.T) {
				t.Parallel()
				testFailover(startWithTLS(t), fault, slices.DeleteFunc(sentinelRecipes(), fault.excludes)...)
			})
			// Predis sends no password to Sentinels. Without a TLS handshake, the dialer of go-redis cannot detect a
			// frozen node.
			t.Run("open", func(t *testing.T) {
				t.Parallel()
				b := newTestbed(t)
				b.isOpen = true
				predis := store("Predis", "libraries.md#predis", frameworks+"laravel_cache.php")
				testFailover(b.startNodes(), fault, predis, goRedis, asynqLibrary)
			})
		})
	}
}

func testFailover(b *testbed, fault failoverFault, libraries ...library) {
	t := b.t

	// go-redis keeps the Sentinel that replies first, so it must reach only node 0 while it starts.
	isGo := func(l library) bool { return strings.HasSuffix(l.driver, ".go") }
	b.moveMaster(0) // a new cluster can elect any member
	b.Cut([]int{appMachine}, []int{1, 2})
	first := b.startWorkload(slices.DeleteFunc(slices.Clone(libraries), func(l library) bool { return !isGo(l) })...)
	b.Heal()
	others := b.startWorkload(slices.DeleteFunc(slices.Clone(libraries), isGo)...)
	b.moveMaster(fault.master, first, others)

	began := time.Now()
	fault.inject(b)
	// An application can resume and then stall on another connection, so the measurement covers the whole limit.
	time.Sleep(failoverLimit)
	end := time.Now()
	for _, a := range slices.Concat(first.applications, others.applications) {
		pause := a.awaitLongestPause(began, end)
		t.Logf("%s: %.1f s", a.name, pause.Seconds())
		if pause > failoverLimit {
			t.Errorf("%s made no progress for more than %v", a.name, failoverLimit)
		}
		if a.hasProducerExited() {
			t.Errorf("the producer of %s has exited", a.name)
		}
	}
	if !t.Failed() { // delayed and retried jobs use further connections
		first.awaitProgress()
		others.awaitProgress()
	}
}

// moveMaster replaces the master until it is the given node. After each step, it waits until the workloads have followed.
func (b *testbed) moveMaster(node int, workloads ...*workload) {
	for master := b.awaitMaster(); master != node; master = b.awaitMaster() {
		b.runCommand(master, "drain")
		b.runCommand(master, "undrain") // the node is now the last in the order of succession
		for _, w := range workloads {
			w.awaitProgress()
		}
	}
}

// awaitLongestPause returns the longest time without a finished job from began to end. It waits for a pause that
// continues after end, unless that exceeds failoverLimit.
func (a *application) awaitLongestPause(began, end time.Time) (longest time.Duration) {
	for ; ; time.Sleep(100 * time.Millisecond) {
		a.mu.Lock()
		runTimes := slices.Clone(a.runTimes)
		a.mu.Unlock()
		previous := began
		for _, ran := range runTimes {
			if ran.Before(began) {
				continue
			}
			longest = max(longest, ran.Sub(previous))
			if ran.After(end) {
				return longest
			}
			previous = ran
		}
		if pause := time.Since(previous); pause > failoverLimit {
			return max(longest, pause)
		}
	}
}

func (a *application) hasProducerExited() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.log, func(line string) bool { return strings.Contains(line, " exited producer: ") })
}

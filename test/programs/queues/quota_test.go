//go:build system && linux

package queues

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A queue usually fills because its workers are down, so they have to start while it is full.
func TestNewWorkersDrainAQueueAtTheSizeLimit(t *testing.T) {
	t.Parallel()
	const jobs = 20
	for _, l := range []library{bullMQ, asynqLibrary, sidekiq, celery, rq, laravel} {
		t.Run(l.name, func(t *testing.T) {
			b := startSnakes(t, "max-size=1MiB")
			b.startHAProxy()
			l.kinds = onlyImmediate
			l.burst = jobs
			a := b.startProducer(l)
			a.submit(jobs)
			b.Await(patience, "the jobs are queued", func() error {
				if queued := len(a.missing(allKinds...)); queued < jobs {
					return fmt.Errorf("%d of %d are", queued, jobs)
				}
				return nil
			})
			b.exhaustQuota()
			a.startWorker()
			b.Await(patience, "the jobs have run", func() error {
				if missing := a.missing(allKinds...); len(missing) > 0 {
					return fmt.Errorf("%d have not", len(missing))
				}
				return nil
			})
		})
	}
}

// exhaustQuota stores 1 MiB in the scope of the applications, and waits until all nodes enforce the limit.
func (b *testbed) exhaustQuota() {
	const fill = "redis.call('set', KEYS[1], string.rep('v', 1024 * 1024))"
	b.send(b.Node(0).Addr()+"/9", "eval", fill, "1", "ballast")
	for _, n := range b.Nodes()[:servers] {
		b.Await(patience, "producers are rejected", func() error {
			reply, err := b.Node(appMachine).Exec("redis-cli", "-u", "redis://default:"+token+"@"+n.Addr()+"/9",
				"lpush", fmt.Sprint("probe", time.Now().UnixNano()), "job")
			if !strings.Contains(reply, "OOM") {
				return fmt.Errorf("got %q, %v", reply, err)
			}
			return nil
		})
	}
}

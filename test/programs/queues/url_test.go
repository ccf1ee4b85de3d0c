//go:build system && linux

package queues

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestLibrariesNeedOnlyAURL(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.servers = []server{b.Node(appMachine)}
	logPath := writeFile(t, "demo.log", "")
	log, err := os.OpenFile(logPath, os.O_WRONLY, 0)
	cluster.Must(t, err)
	defer log.Close()
	demo := exec.CommandContext(t.Context(), cluster.Binary(t), "demo")
	demo.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	demo.Stdout, demo.Stderr = log, log
	cluster.Must(t, b.Node(appMachine).Spawn(demo))
	t.Cleanup(func() { _ = demo.Wait() }) // the exit status only reports the kill
	b.Await(patience, "the demo has started", func() error {
		if output := readFile(t, logPath); !strings.Contains(output, "3 nodes are running") {
			return fmt.Errorf("it has printed %q", output)
		}
		return nil
	})

	with := func(l library, settings string) library {
		l.settings = strings.ReplaceAll(settings, "URL", `"redis://localhost:9000"`)
		return l
	}
	w := b.startWorkload(
		with(bullMQ, "const connection = { url: URL };"),
		with(sidekiq, "Sidekiq.redis = { url: URL }"),
		with(celery, "app.conf.broker_url = URL"),
		with(rq, "import redis\nconnection = redis.from_url(URL)"),
	)
	w.stop()
	for _, a := range w.applications {
		b.Await(patience, "all jobs of "+a.name+" have run", func() error {
			if missing := a.missing(allKinds...); len(missing) > 0 {
				return fmt.Errorf("these have not: %q", missing)
			}
			return nil
		})
		t.Log(a.summary())
	}
	if output := readFile(t, logPath); strings.Contains(output, "redis command rejected") {
		t.Errorf("a node has rejected a command of a library: %s", output)
	}
}

//go:build system && linux

package queues

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/readme"
)

var (
	allKinds      = []string{"immediate", "delayed", "retried"}
	onlyImmediate = allKinds[:1]
)

// library describes a driver and what the manual promises for it.
type library struct {
	name   string   // the heading of its settings in the manual
	driver string   // a file in testdata, or empty for a driver in Go
	kinds  []string // the kinds of jobs that it has
	safe   []string // the kinds of jobs that no failure of a node may lose
	burst  int      // the number of jobs that keep it busy during a fault
	// settings replaces the example from the manual, unless it is empty.
	settings string
}

var (
	bullMQ       = library{name: "BullMQ", driver: "bullmq_app.mjs", kinds: allKinds, safe: allKinds, burst: 60}
	asynqLibrary = library{name: "asynq", kinds: allKinds, safe: allKinds, burst: 60}
	laravel      = library{name: "Laravel", driver: "laravel_app.php", kinds: allKinds, safe: allKinds, burst: 20}
	sidekiq      = library{name: "Sidekiq", driver: "sidekiq_app.rb", kinds: allKinds, safe: onlyImmediate, burst: 60}
	celery       = library{name: "Celery", driver: "celery_app.py", kinds: allKinds, burst: 20}
	rq           = library{name: "RQ", driver: "rq_app.py", kinds: allKinds, burst: 6}
	brpop        = library{name: "BRPOP", kinds: onlyImmediate, safe: onlyImmediate, burst: 200}

	messenger = library{
		name: "Symfony Messenger", driver: "messenger_app.php",
		kinds: []string{"immediate", "delayed"}, safe: onlyImmediate, burst: 20,
	}

	// The losses without redelivery show whether the faults hit any pops.
	brpopWithoutRedelivery = library{name: "BRPOP without redelivery", kinds: onlyImmediate, burst: 200}
)

// install prepares the driver, and returns its command line. caFile is empty without TLS.
func (l library) install(t *testing.T, caFile string) []string {
	if l.driver == "" {
		self, err := os.Executable()
		cluster.Must(t, err)
		return []string{"env", "QUEUE_CA=" + caFile, self}
	}
	example, err := readme.Settings("../../../node/docs", "queues.md#"+strings.ToLower(strings.ReplaceAll(l.name, " ", "-")))
	cluster.Must(t, err)
	settings := strings.ReplaceAll(localize(example), "ca.pem", caFile)
	if caFile == "" {
		settings = regexp.MustCompile(`= .* without TLS: (.*)`).ReplaceAllString(settings, "= $1")
	}
	source := readFile(t, filepath.Join("testdata", l.driver))
	source = regexp.MustCompile(`(?m)^(#|//) SETTINGS$`).ReplaceAllLiteralString(source, cmp.Or(l.settings, settings))
	path := writeFile(t, l.driver, source)

	var interpreter string
	switch filepath.Ext(path) {
	case ".mjs":
		interpreter = "node"
		installNPM(t, filepath.Dir(path), "bullmq@6.9.0", "ioredis@6.2.0")
	case ".py":
		interpreter = findPython(t)
	case ".rb":
		interpreter = "ruby"
	case ".php":
		interpreter = "php"
	}
	cluster.NeedPrograms(t, interpreter)
	return []string{interpreter, path}
}

func installNPM(t *testing.T, dir string, packages ...string) {
	args := []string{"install", "--prefix", dir, "--prefer-offline", "--no-audit", "--no-fund", "--ignore-scripts"}
	if output, err := exec.Command("npm", append(args, packages...)...).CombinedOutput(); err != nil {
		cluster.SkipMissing(t, "npm install: %v: %s", err, output)
	}
}

// findPython returns the interpreter of the environment that has Celery. It must also have RQ.
func findPython(t *testing.T) string {
	path, err := exec.LookPath("celery")
	if err != nil {
		cluster.SkipMissing(t, "%v", err)
	}
	path, err = filepath.EvalSymlinks(path)
	cluster.Must(t, err)
	return filepath.Join(filepath.Dir(path), "python3")
}

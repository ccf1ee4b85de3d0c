//go:build system && linux

package queues

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/readme"
)

var (
	allKinds      = []string{"immediate", "delayed", "retried"}
	onlyImmediate = allKinds[:1]
)

// library describes a driver and what the manual promises for it.
type library struct {
	name   string   // the heading of its settings in the manual
	driver string   // a path relative to testdata, or empty for a driver in the test binary
	kinds  []string // the kinds of jobs that it has
	safe   []string // the kinds of jobs that no failure of a node may lose
	burst  int      // the number of jobs that keep it busy during a fault
	// settings replaces the example from the manual, unless it is empty.
	settings string
	// section is the part of the manual that has the example, if it is not in queues.md.
	section string
	// edits are pairs of a regular expression and its replacement, which adapt the example as its text says.
	edits []string
	// packages are installed from npm.
	packages []string
}

const (
	ioredis5 = "ioredis@5.11.1"
	ioredis6 = "ioredis@6.2.0"
)

// forIoredis6 selects the values that the example has for current releases of ioredis.
var forIoredis6 = []string{`: \w+, // with ioredis 6.1 or later: (\w+)`, ": $1,"}

var (
	bullMQ = library{
		name: "BullMQ", driver: "bullmq_app.mjs", kinds: allKinds, safe: allKinds, burst: 60,
		edits: forIoredis6, packages: []string{"bullmq@6.9.14", ioredis6},
	}
	asynqLibrary = library{
		name: "asynq", driver: "asynq_app.go", kinds: allKinds, safe: allKinds, burst: 60,
		edits: []string{`DB: +1,`, "DB: 9,"},
	}

	laravel = library{name: "Laravel", driver: "laravel_app.php", kinds: allKinds, safe: allKinds, burst: 20}
	sidekiq = library{name: "Sidekiq", driver: "sidekiq_app.rb", kinds: allKinds, safe: onlyImmediate, burst: 60}
	celery  = library{name: "Celery", driver: "celery_app.py", kinds: allKinds, burst: 20}
	rq      = library{name: "RQ", driver: "rq_app.py", kinds: allKinds, burst: 6}
	brpop   = library{name: "BRPOP", kinds: onlyImmediate, safe: onlyImmediate, burst: 200}

	messenger = library{
		name: "Symfony Messenger", driver: "messenger_app.php",
		kinds: []string{"immediate", "delayed"}, safe: onlyImmediate, burst: 20,
	}

	// The losses without redelivery show whether the faults hit any pops.
	brpopWithoutRedelivery = library{name: "BRPOP without redelivery", kinds: onlyImmediate, burst: 200}
)

// isQueue reports whether the driver has a worker.
func (l library) isQueue() bool { return l.section == "" || strings.HasPrefix(l.section, "queues.md") }

// example returns the code from the manual, adapted to the testbed. caFile is empty without TLS.
func (l library) example(t *testing.T, caFile string) string {
	section := cmp.Or(l.section, "queues.md#"+strings.ToLower(strings.ReplaceAll(l.name, " ", "-")))
	code, err := readme.Settings("../../../node/docs", section)
	cluster.Must(t, err)
	for edit := range slices.Chunk(l.edits, 2) {
		code = regexp.MustCompile(edit[0]).ReplaceAllString(code, edit[1])
	}
	if caFile == "" {
		code = regexp.MustCompile(`= .* without TLS: (.*)`).ReplaceAllString(code, "= $1")
	}
	return strings.ReplaceAll(localize(code), "ca.pem", caFile)
}

// install prepares the driver, and returns its command line. caFile is empty without TLS.
func (l library) install(t *testing.T, caFile string) []string {
	if l.driver == "" {
		self, err := os.Executable()
		cluster.Must(t, err)
		return []string{self}
	}
	source := readFile(t, filepath.Join("testdata", l.driver))
	settings := cmp.Or(l.settings, l.example(t, caFile))
	source = regexp.MustCompile(`(?m)^\t?(#|//) SETTINGS$`).ReplaceAllLiteralString(source, settings)
	path := writeFile(t, filepath.Base(l.driver), source)

	var interpreter string
	switch filepath.Ext(path) {
	case ".go":
		program := strings.TrimSuffix(path, ".go")
		if output, err := exec.Command("go", "build", "-o", program, path).CombinedOutput(); err != nil {
			t.Fatalf("go build %s: %v: %s", l.driver, err, output)
		}
		return []string{program, caFile}
	case ".mjs":
		interpreter = "node"
		installNPM(t, filepath.Dir(path), l.packages...)
	case ".py":
		interpreter = "/usr/bin/python3" // Debian's Python, which has Django
		if l.name != "Django" {
			interpreter = findPython(t)
		}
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

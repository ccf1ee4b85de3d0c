//go:build system

package redis

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// units are those of Valkey's test files that concern strings, expiry, scripts and the protocol, with how many
// tests of each have to pass at least.
var units = map[string]int{
	"type/incr": 25, "type/string": 70, "expire": 50, "protocol": 10, "scripting": 170, "bitfield": 14,
}

// hashUnits are the same for the test files of hashes and scans.
var hashUnits = map[string]int{"type/hash": 60, "scan": 15}

// multiKeyUnits are the same for the test files with commands that block or use several keys, and for pub/sub.
var multiKeyUnits = map[string]int{
	"type/set": 105, "type/zset": 270, "type/list": 230, "keyspace": 40, "multi": 20, "bitops": 35, "pubsub": 20,
	"type/stream": 60, "type/stream-cgroups": 50,
}

// failure matches a test that failed, with the line that says why. Errors outside of tests are
// those of CONFIG SET, which comes before tests that need another configuration.
var failure = regexp.MustCompile(`(?m)^\[(err\]: .* in tests/unit|exception|TIMEOUT).*\n.*`)

// copyValkeySource returns a temporary directory with the source of Valkey.
func copyValkeySource(t testing.TB) string {
	source := os.Getenv("VALKEY_SOURCE")
	if source == "" {
		cluster.SkipMissing(t, "VALKEY_SOURCE does not name the source of Valkey, which has the tests")
	}
	cluster.NeedPrograms(t, "tclsh")
	dir := t.TempDir() // the tests write into their directory
	cluster.Must(t, os.CopyFS(dir, os.DirFS(source)))
	return dir
}

func TestValkeysOwnTestsOnSeveralKeys(t *testing.T) {
	dir := copyValkeySource(t)
	for unit := range multiKeyUnits {
		addPrelude(t, dir, unit, "testdata/harness.tcl")
	}
	runUnits(t, dir, writeSkipFile(t, dir, "testdata/skipped-multikey.txt"), multiKeyUnits, cluster.Start(t, 1).Node(0))
}

func TestValkeysOwnTests(t *testing.T) {
	dir := copyValkeySource(t)
	runScriptsByEvalOnly(t, dir)
	skipped := writeSkipFile(t, dir, "testdata/skipped-valkey.txt")
	nodes := cluster.Start(t, 3)
	runUnits(t, dir, skipped, units, nodes.Node(0), "--singledb")
	for unit := range hashUnits {
		addPrelude(t, dir, unit, "testdata/encodings.tcl")
	}
	runUnits(t, dir, skipped, hashUnits, cluster.Start(t, 1).Node(0), "--singledb") // one node, because they write a lot
}

func runUnits(t *testing.T, dir, skipped string, units map[string]int, n *cluster.Node, flags ...string) {
	for unit, least := range units {
		t.Run(unit, func(t *testing.T) {
			output := runUnit(t, dir, skipped, unit, n.Port, flags)
			if failed := failure.FindAll(output, -1); failed != nil {
				t.Errorf("%s", bytes.Join(failed, []byte("\n")))
			}
			passed := bytes.Count(output, []byte("[ok]: "))
			if t.Logf("%d tests passed", passed); passed < least {
				t.Errorf("%d tests passed, want %d:\n%.2000s", passed, least, output)
			}
		})
	}
}

// runScriptsByEvalOnly changes the tests of scripts, which run each one as a function first.
func runScriptsByEvalOnly(t testing.TB, dir string) {
	replaceInUnit(t, dir, "scripting", "foreach is_eval {0 1}", "foreach is_eval {1}")
}

// replaceInUnit replaces the first occurrence of a string in a test file.
func replaceInUnit(t testing.TB, dir, unit, from, to string) {
	path := filepath.Join(dir, "tests", "unit", unit+".tcl")
	text, err := os.ReadFile(path)
	cluster.Must(t, err)
	if !bytes.Contains(text, []byte(from)) {
		t.Fatalf("%s does not contain %q", path, from)
	}
	cluster.Must(t, os.WriteFile(path, bytes.Replace(text, []byte(from), []byte(to), 1), 0o600))
}

// addPrelude prepends a file to a test file.
func addPrelude(t testing.TB, dir, unit, file string) {
	prelude, err := os.ReadFile(file)
	cluster.Must(t, err)
	path := filepath.Join(dir, "tests", "unit", unit+".tcl")
	text, err := os.ReadFile(path)
	cluster.Must(t, err)
	cluster.Must(t, os.WriteFile(path, append(prelude, text...), 0o600))
}

// writeSkipFile writes the names of the tests to leave out as Valkey reads them, one a line, and
// returns the path.
func writeSkipFile(t testing.TB, dir, list string) string {
	path, names := filepath.Join(dir, "skipped"), readSkipped(t, list)
	cluster.Must(t, os.WriteFile(path, []byte(strings.Join(names, "\n")+"\n"), 0o600))
	return path
}

// readSkipped returns the names of the tests in a file whose lines are of the form REASON: TEST. For
// Valkey, a name that starts with a slash is a regular expression.
func readSkipped(t testing.TB, path string) (names []string) {
	text, err := os.ReadFile(path)
	cluster.Must(t, err)
	for line := range strings.Lines(string(text)) {
		reason, name, found := strings.Cut(strings.TrimSpace(line), ": ")
		if !found || reason == "" {
			t.Fatalf("%q is not of the form REASON: TEST", line)
		}
		names = append(names, name)
	}
	return names
}

func runUnit(t testing.TB, dir, skipped, unit string, port int, flags []string) []byte {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	// --durable continues after a failed test. The tags mark the tests that need features that only
	// Valkey has: DEBUG, CONFIG SET and replicas.
	run := exec.CommandContext(ctx, "tclsh", "tests/test_helper.tcl", "--host", "127.0.0.1", "--port", strconv.Itoa(port),
		"--single", "unit/"+unit, "--ignore-encoding", "--ignore-digest", "--durable", "--clients", "1",
		"--tags", "-needs:debug -needs:repl -needs:config-maxmemory -slow", "--skipfile", skipped)
	run.Args = append(run.Args, flags...)
	run.Dir = dir
	output, _ := run.CombinedOutput() // a failure is in the output
	if ctx.Err() != nil {
		t.Errorf("%s timed out, so its remaining tests did not run", unit)
	}
	return regexp.MustCompile(`\x1b\[[0-9;]*m`).ReplaceAll(output, nil)
}

//go:build e2e

package test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// An interrupted import reports a lower bound on the imported keys. After it is repeated, every key
// exists once, with its value.
func TestAnInterruptedImportIsRepeated(t *testing.T) {
	t.Parallel()
	const keys = 10_000
	c := cluster.Start(t, 3)
	asked, other := c.Node(0), c.Node(1)
	for _, end := range []struct {
		prefix string
		do     func(importing *os.Process)
		code   int
	}{
		{"ctrlc", func(p *os.Process) { must(t, p.Signal(os.Interrupt)) }, 130},
		{"sigterm", func(p *os.Process) { must(t, p.Signal(syscall.SIGTERM)) }, 130},
		{"killed", func(*os.Process) { asked.Kill() }, 5},
	} {
		var file strings.Builder
		for i := range keys {
			fmt.Fprintf(&file, `{"key":"%s%05d","type":"text/plain; charset=utf-8","value":"value %d"}`+"\n", end.prefix, i, i)
		}
		path := filepath.Join(t.TempDir(), "keys.json")
		must(t, os.WriteFile(path, []byte(file.String()), 0o600))

		var words strings.Builder
		importing := exec.Command(cluster.Binary(t), "import", path, "--server", "http://"+asked.Addr())
		importing.Stderr = &words
		must(t, importing.Start())
		c.Await(time.Minute, "the import to have begun", func() error { return other.Get(end.prefix + "00000").Expect(http.StatusOK) })
		end.do(importing.Process)
		_ = importing.Wait() // the exit code is checked instead
		said := regexp.MustCompile(`^snakes: at least (\d+) of 10000 keys were imported; repeat the import for the rest: .*\n$`).FindStringSubmatch(words.String())
		if code := importing.ProcessState.ExitCode(); code != end.code || said == nil {
			t.Fatalf("%s: got exit code %d, want %d, and %q", end.prefix, code, end.code, words.String())
		}
		least, err := strconv.Atoi(said[1])
		must(t, err)
		if there := strings.Count(mustSnakes(t, other, "export", end.prefix), "\n"); there < least || there == keys {
			t.Errorf("%s: %d keys are there, want at least %d, as it said, and not all", end.prefix, there, least)
		}

		if _, words, code := execSnakes(t, other, "import", path); code != 0 || words != "imported 10000 keys\n" {
			t.Errorf("%s: repeated: got exit code %d and %q", end.prefix, code, words)
		}
		if got := mustSnakes(t, other, "export", end.prefix); got != file.String() {
			t.Errorf("%s: repeated: %d lines are exported that differ from the %d of the file", end.prefix, strings.Count(got, "\n"), keys)
		}
	}
}

package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The go command decides from the test log whether a cached result still holds. Every package of
// the binary must be in the log of a test that starts nodes, or changing it would not rerun the
// test.
func TestCachedResultsDependOnEverySourceOfTheBinary(t *testing.T) {
	if os.Getenv("SNAKES_LOGGED_TEST") != "" {
		Binary(t)
		return
	}
	t.Parallel()
	logFile := filepath.Join(t.TempDir(), "testlog")
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.testlogfile="+logFile)
	child.Env = append(os.Environ(), "SNAKES_LOGGED_TEST=1")
	if out, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	logged, err := os.ReadFile(logFile)
	Must(t, err)

	TrackSources(t)
	dirs, err := exec.Command("go", "list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}", "../../../cmd/snakes").Output()
	Must(t, err)
	if len(dirs) == 0 {
		t.Fatal("go list found no package of the binary")
	}
	for dir := range strings.Lines(string(dirs)) {
		if !strings.Contains(string(logged), "open "+dir) {
			t.Errorf("the test did not open %s: add it to sources", strings.TrimSpace(dir))
		}
	}
}

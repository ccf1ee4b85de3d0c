package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// buildDir is the directory of the binary, or empty until it is built. Main removes it.
var buildDir string

var buildBinary = sync.OnceValues(func() (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	buildDir, err = os.MkdirTemp("", "snakes-test-")
	if err != nil {
		return "", fmt.Errorf("make a directory for the binary: %w", err)
	}
	path := filepath.Join(buildDir, "snakes")
	copier := "cp"
	if runtime.GOOS == "windows" {
		path = path + ".exe"
		copier = "cmd /c copy"
	}
	// Unlike "go build", "go run" caches the linked binary, so other test packages need not link
	// it.
	cmd := exec.Command("go", "run", "-race="+strconv.FormatBool(raceEnabled), "-exec", copier, "./cmd/snakes", path)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build ./cmd/snakes: %w\n%s", err, out)
	}
	return path, nil
})

// moduleRoot returns the root of the repository, even if the test belongs to a nested module.
func moduleRoot() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/protocol7/snakes").Output()
	if err != nil {
		return "", fmt.Errorf("find the module's root: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// Main runs the tests of a package and removes the binary that they built. It returns the exit
// code:
//
//	func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }
func Main(m *testing.M) int {
	code := m.Run()
	if buildDir != "" {
		if err := os.RemoveAll(buildDir); err != nil {
			fmt.Fprintln(os.Stderr, "remove the test binary:", err)
		}
	}
	return code
}

// Binary returns the path of the snakes binary. The first call builds it from ./cmd/snakes, with
// the race detector if the test has it. It fails the test if the build fails.
func Binary(t testing.TB) string {
	t.Helper()
	TrackSources(t)
	path, err := buildBinary()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// BuildWithOverlay builds the snakes binary with some source files replaced or added, and returns its path. files maps
// each path to its content. A relative path starts at the root of the repository.
func BuildWithOverlay(t testing.TB, files map[string]string) string {
	t.Helper()
	TrackSources(t)
	root, err := moduleRoot()
	Must(t, err)
	dir := t.TempDir()
	replace := make(map[string]string)
	for path, content := range files {
		replacement := filepath.Join(dir, strconv.Itoa(len(replace))+".go")
		Must(t, os.WriteFile(replacement, []byte(content), 0o600))
		replace[path] = replacement
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replace})
	Must(t, err)
	overlay := filepath.Join(dir, "overlay.json")
	Must(t, os.WriteFile(overlay, encoded, 0o600))
	binary := filepath.Join(dir, "snakes")
	cmd := exec.Command("go", "build", "-overlay", overlay, "-o", binary, "./cmd/snakes")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build ./cmd/snakes with an overlay: %v\n%s", err, out)
	}
	return binary
}

// RaceEnabled reports whether nodes are built with the race detector, which makes them several
// times larger and slower.
func RaceEnabled() bool { return raceEnabled }

// Seed returns the seed for random values in tests: the number in RAPID_SEED, as in property tests,
// or 1 if that variable is not set.
func Seed() uint64 {
	text := os.Getenv("RAPID_SEED")
	if text == "" {
		return 1
	}
	seed, err := strconv.ParseUint(text, 0, 64)
	if err != nil {
		panic(fmt.Sprint("RAPID_SEED: ", err))
	}
	return seed
}

// NeedPrograms skips the test, as SkipMissing does, unless all these programs are in PATH.
func NeedPrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			SkipMissing(t, "this test runs %s: %v", name, err)
		}
	}
}

// SkipMissing skips the test because this machine lacks a requirement. With CI=true it fails the
// test instead, because a skipped test would look like a passed one.
func SkipMissing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf("CI=true allows no skip: "+format, args...)
	}
	t.Skipf(format, args...)
}

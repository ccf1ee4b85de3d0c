package cluster

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// buildDir is the directory of the binary; empty until it is built. Main removes it.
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
	path, copier := filepath.Join(buildDir, "snakes"), "cp"
	if runtime.GOOS == "windows" {
		path, copier = path+".exe", "cmd /c copy"
	}
	// "go run" keeps the linked program for the next package, which "go build" does not.
	cmd := exec.Command("go", "run", "-race="+strconv.FormatBool(raceEnabled), "-exec", copier, "./cmd/snakes", path)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build ./cmd/snakes: %w\n%s", err, out)
	}
	return path, nil
})

func moduleRoot() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the module's root: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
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
	path, err := buildBinary()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// RaceEnabled reports whether nodes are built with the race detector. They then need several times
// the memory and the time.
func RaceEnabled() bool { return raceEnabled }

// RunsSlowTests reports whether tests should leave out nothing that takes long. That is so with
// CI=true in the environment, unless the race detector slows them down, and if -run names the
// tests.
func RunsSlowTests() bool {
	return os.Getenv("CI") == "true" && !RaceEnabled() || flag.Lookup("test.run").Value.String() != ""
}

// SkipSlow skips a test that takes minutes, keeps all processors busy, or builds the program again,
// unless RunsSlowTests.
func SkipSlow(t testing.TB) {
	t.Helper()
	if !RunsSlowTests() {
		t.Skip("takes minutes on a new machine: run it with CI=true and without -race, or by its name with -run")
	}
}

// SkipUnlessTurn is SkipSlow for the test with index i of many similar ones. If TEST_SHARE has a
// number, which .ci/run derives from the commit, only one in n of these tests runs. Over several
// commits, each of them runs.
func SkipUnlessTurn(t testing.TB, i, n int) {
	t.Helper()
	SkipSlow(t)
	if turn, isSet := Turn(t, n); isSet && i%n != turn {
		t.Skipf("only one in %d runs for each commit; unset TEST_SHARE to run all", n)
	}
}

// Turn returns the index of the one among n choices that TEST_SHARE selects. Without that variable
// it returns 0 and false.
func Turn(t testing.TB, n int) (index int, isSet bool) {
	t.Helper()
	text := os.Getenv("TEST_SHARE")
	if text == "" {
		return 0, false
	}
	share, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("TEST_SHARE: %v", err)
	}
	return int(share % uint64(n)), true
}

// Seed returns the seed for random values in tests: the number in RAPID_SEED, as in property tests,
// or another number each time.
func Seed() uint64 {
	text := os.Getenv("RAPID_SEED")
	if text == "" {
		return rand.Uint64N(1e9)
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

// SkipMissing skips the test because this machine lacks something that the test needs. With CI=true
// it fails the test instead, because a skipped test would look like a passed one.
func SkipMissing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf("CI=true allows no skip: "+format, args...)
	}
	t.Skipf(format, args...)
}

package machine

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	// inside is an environment variable on the copy, with the name of the test.
	inside = "SNAKES_TEST_MACHINE"
	// program is the path of the test program on the copy.
	program = "/srv/test.program"
	// entered is printed once the copy exists.
	entered = "== on the copy of this machine"
	// path is PATH on the copy.
	path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

//go:embed copy.sh
var copyScript string

// Inside reports whether this process runs on a copy.
func Inside() bool { return os.Getenv(inside) != "" }

// Enter runs the calling test again on a copy of this machine, where it returns true. On the host
// it waits for that run, fails the test if the run failed, and returns false. mounts maps paths on
// the copy to files and directories of the host.
func Enter(t *testing.T, mounts map[string]string) bool {
	t.Helper()
	if Inside() {
		return os.Getenv(inside) == t.Name()
	}
	needCopies(t)
	self, err := filepath.Abs(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	mounts = maps.Clone(mounts)
	mounts[program] = self
	cmd := exec.Command("unshare", "--mount", "--pid", "--fork", "--kill-child", "--net", "--uts", "--ipc", "--",
		"bash", "-c", copyScript, "bash", newCopyDir(t), "bash", "-c", `echo "$0"; exec "$@"`, entered,
		program, "-test.run", "^"+regexp.QuoteMeta(t.Name())+"$", "-test.v", "-test.timeout", "5m")
	cmd.Env = append(os.Environ(),
		inside+"="+t.Name(), "MOUNTS="+mountLines(mounts), "PATH="+path, "HOME=/srv", "TMPDIR=/tmp")
	output, err := cmd.CombinedOutput()
	// In a container, even root may lack the privileges.
	if err != nil && !strings.Contains(string(output), entered) {
		cluster.SkipMissing(t, "this test runs on a copy of the machine, which cannot be made: %v: %s", err, output)
	}
	t.Logf("on the copy:\n%s", output)
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		t.Fatalf("on the copy: %v", e)
	}
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(output), "--- PASS: "+t.Name()) {
		t.Fatal("on the copy: the test has not run")
	}
	return false
}

// needCopies skips the test unless this machine can be copied and has these programs.
func needCopies(t testing.TB, programs ...string) {
	t.Helper()
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		cluster.SkipMissing(t, "this test runs on a copy of the machine, for which it must be root on Linux")
	}
	cluster.NeedPrograms(t, append(programs, "unshare", "mount", "ip", "bash", "pivot_root")...)
}

// newCopyDir returns an empty directory for a copy. It is empty again after the test, because the
// mounts disappear with their namespace.
func newCopyDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "snakes-machine-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Errorf("remove the directory of the copy: %v", err)
		}
	})
	return dir
}

// mountLines formats mounts for copy.sh.
func mountLines(mounts map[string]string) string {
	var lines strings.Builder
	for to, from := range mounts {
		fmt.Fprintf(&lines, "%s %s\n", from, to)
	}
	return lines.String()
}

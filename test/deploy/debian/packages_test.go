//go:build system

package debian

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/protocol7/snakes/test/deploy/machine"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

const root = "../../.."

// Paths of the packages on a machine.
const (
	packages = "/srv/packages"
	current  = packages + "/snakes_9.9.9-1_amd64.deb"
)

// The version of the previous release, and the path of its package on a machine.
var (
	previous = release.Previous().Version
	released = packages + "/snakes_" + previous + "-1_amd64.deb"
)

var dir string // holds the packages; TestMain removes it

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // machines wait most of the time; a flag on the command line overrides this
	code := cluster.Main(m)
	if dir != "" {
		_ = os.RemoveAll(dir) // it is a temporary one
	}
	os.Exit(code)
}

// makeDir returns the directory of the packages.
var makeDir = sync.OnceValues(func() (string, error) {
	var err error
	dir, err = os.MkdirTemp("", "snakes-debian-")
	return dir, err
})

var buildCurrent = sync.OnceValue(func() error { return buildPackage(root, "9.9.9") })

// buildReleased builds the package of the release before this one, from its source.
var buildReleased = sync.OnceValue(func() error {
	files, err := os.MkdirTemp("", "snakes-released-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(files)
	source, _, err := release.Extract(context.Background(), previous, files)
	if err != nil {
		return err
	}
	history, err := exec.Command("git", "-c", "safe.directory=*", "rev-parse", "--absolute-git-dir").Output()
	if err != nil {
		return fmt.Errorf("find the history: %w", err)
	}
	toolchain, err := release.Toolchain(context.Background(), source)
	if err != nil {
		return err
	}
	return buildPackage(source, previous, toolchain, "GIT_DIR="+string(history[:len(history)-1])) // for the time of the commit
})

func buildPackage(source, version string, environment ...string) error {
	out, err := makeDir()
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "run", "./deploy/debian", "-version", version, "-o", out)
	cmd.Dir, cmd.Env = source, append(os.Environ(), environment...)
	if output, err := cmd.CombinedOutput(); err != nil {
		return errors.Join(err, errors.New(string(output)))
	}
	return nil
}

// needPackage builds the package of this release, or skips the test.
func needPackage(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		cluster.SkipMissing(t, "the package is tried on Linux, on amd64")
	}
	cluster.NeedPrograms(t, "dpkg", "git")
	cluster.TrackSources(t)
	cluster.Must(t, buildCurrent())
}

// boot returns a machine on which the package files are available.
func boot(t *testing.T) *machine.Machine {
	t.Helper()
	needPackage(t)
	return machine.Boot(t, map[string]string{packages: dir})
}

// install returns a machine that runs the service of this release, with options as lines of
// /etc/default/snakes.
func install(t *testing.T, options ...string) *machine.Machine {
	t.Helper()
	m := boot(t)
	m.Run("dpkg -i " + current)
	for _, option := range options {
		m.Run("echo '" + option + "' >> /etc/default/snakes")
	}
	if len(options) > 0 {
		m.Run("systemctl restart snakes")
	}
	return m
}

func TestLintianFindsNoErrors(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "lintian")
	needPackage(t)
	cmd := exec.Command("lintian", "--no-cfg", "--allow-root", "--fail-on", "error", "--tag-display-limit", "0", filepath.Join(dir, filepath.Base(current)))
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("lintian: %v\n%s", err, output)
	} else {
		t.Logf("lintian:\n%s", output)
	}
}

//go:build e2e

package test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestBackupsInADirectoryOnEachMachine(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	first, second := t.TempDir(), t.TempDir()
	awaitBackup := func(dir string) (file string) {
		c.Await(2*time.Minute, "a backup of the key", func() error {
			files, _ := filepath.Glob(filepath.Join(dir, "*-1keys*.backup")) // the pattern is valid
			if len(files) == 0 {
				return errors.New("there is none")
			}
			file = files[len(files)-1]
			if out, _, _ := execSnakes(t, c.Node(0), "status", "-o", "json"); !strings.Contains(out, filepath.Base(file)) {
				return fmt.Errorf("the status lacks %s", file)
			}
			return nil
		})
		return file
	}
	// The link gives a node and its replacement the same settings, but different directories.
	link := filepath.Join(t.TempDir(), "backups")
	must(t, os.Symlink(first, link))
	c.Start()
	must(t, c.Node(0).Retry("PUT", "/key", "old").Err)
	holder, survivor := c.Node(2), c.Node(1)
	holder.Args = []string{"--backup-to", link}
	holder.Restart()
	older := awaitBackup(first)
	must(t, os.Remove(link))
	must(t, os.Symlink(second, link))
	survivor.Args = holder.Args
	survivor.Restart()
	c.Await(time.Minute, "the survivor to learn of the backup", func() error {
		if got := survivor.Do("GET", "/-/members", "").Body; !strings.Contains(got, filepath.Base(older)) {
			return errors.New(got)
		}
		return nil
	})

	must(t, c.Node(0).Retry("PUT", "/key", "new").Err)
	holder.Kill()
	holder.Wipe()
	holder.Args = nil
	holder.Start("--join", survivor.Addr())
	awaitBackup(second)

	if _, stderr, code := execSnakes(t, survivor, "restore", t.TempDir()); code != 1 || !strings.Contains(stderr, survivor.Name+" took the newest backup") {
		t.Errorf("with an empty directory: got the exit code %d and %s", code, stderr)
	}
	_, stderr, code := execSnakes(t, survivor, "restore", first, "--as-new", "--yes")
	_, command, _ := strings.Cut(stderr, "$ snakes ")
	if code != 1 || !strings.Contains(stderr, survivor.Name+" has a newer backup") {
		t.Fatalf("got the exit code %d and %s", code, stderr)
	}
	must(t, survivor.Retry("GET", "/key", "").Expect(200, "new"))
	mustSnakes(t, survivor, "restore", second, "--dry-run")
	mustSnakes(t, survivor, "restore", first, "--dry-run", "--before", "2100-01-01T00:00Z")
	mustSnakes(t, survivor, strings.Fields(command)...)
	must(t, survivor.Retry("GET", "/key", "").Expect(200, "old"))
}

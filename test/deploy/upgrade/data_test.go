//go:build system

package upgrade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

// A release stores everything that it can, and is killed. This version then opens its data directories, and a new
// cluster restores its backup.
func TestDataAndBackupOfThePreviousReleaseAreReadWhole(t *testing.T) {
	t.Parallel()
	openDataAndBackups(t, release.Previous().Version)
}

func TestDataAndBackupsOfOlderReleasesAreReadWhole(t *testing.T) {
	t.Parallel()
	for _, r := range release.Older() {
		t.Run(r.Version, func(t *testing.T) {
			t.Parallel()
			openDataAndBackups(t, r.Version)
		})
	}
}

// Database 0 is either ordinary or atomic, and each has its own data format and backup format.
func openDataAndBackups(t *testing.T, version string) {
	if isAtLeast(release.LastOrdinary, version) {
		t.Run("ordinary database 0", func(t *testing.T) { openDataAndBackup(t, version, false) })
	}
	if isAtLeast(version, "1.5.0") {
		t.Run("atomic database 0", func(t *testing.T) { openDataAndBackup(t, version, true) })
	}
}

// isAtLeast reports whether a release is first or a later one.
func isAtLeast(version, first string) bool {
	index := func(version string) int {
		return slices.IndexFunc(release.All(), func(r release.Release) bool { return r.Version == version })
	}
	return index(version) >= index(first)
}

// Each renewal sets a longer TTL, so the TTL of a key shows which renewal has survived.
const (
	firstTTL  = 100 * time.Hour
	backupTTL = 200 * time.Hour
	lastTTL   = 300 * time.Hour
)

func openDataAndBackup(t *testing.T, version string, isZeroCreated bool) {
	old := build(t, version)
	current := cluster.Binary(t)
	hasTokens := isAtLeast(version, "1.9.0")
	options := cluster.Options{Nodes: 3, Binary: old, Protected: hasTokens, Env: []string{"SNAKES_KEYS=any"}}
	c := cluster.New(t, options)
	c.Start()
	data := &dataset{t: t, version: version, binary: old, cluster: c}
	data.createDatabases(isZeroCreated)

	// All nodes stop in the same way, so none can repair what the others cannot read. The first half of the keys ends
	// up in files, and the second half only in the journal.
	data.write("stopped")
	for _, n := range c.Nodes() {
		n.Stop()
	}
	c.StartAll()
	c.AwaitMembers(patience)
	data.write("killed")
	data.renew(backupTTL)
	file := filepath.Join(t.TempDir(), "old.backup")
	data.run("backup", file)
	data.renew(lastTTL)
	for _, n := range c.Nodes() {
		n.Kill()
	}
	checkFormats(t, version, isZeroCreated, c.Node(0), file)

	var logged []int64
	for _, n := range c.Nodes() {
		n.Binary = current
		logged = append(logged, int64(len(n.Log())))
	}
	c.StartAll()
	c.AwaitMembers(patience)
	data.copyZero(c)
	data.check(c, lastTTL)
	for i, n := range c.Nodes() {
		log, err := n.LogFrom(logged[i])
		cluster.Must(t, err)
		if line := unreadableData.FindString(log); line != "" {
			t.Errorf("%s logged: %s", n, line)
		}
	}
	s := &story{Cluster: c, t: t, want: make(map[string]string)}
	s.use("on the data of the old release")
	s.useMore("on the data of the old release")
	for _, n := range c.Nodes() {
		n.Stop()
	}

	options.Binary = current
	restored := cluster.New(t, options)
	restored.Start()
	restore := []string{"restore", file, "--yes"}
	if hasTokens {
		restore = append(restore, "--tokens")
	}
	restored.Node(0).MustSnakes(t, restore...)
	data.copyZero(restored)
	data.check(restored, backupTTL)
}

// unreadableData matches a log line about stored data that the node has skipped.
var unreadableData = regexp.MustCompile(`(?m)^.*\[(WARN|ERROR)\].*(cannot (read|parse|load|decode)|corrupt|damaged).*$`)

// checkFormats makes sure that a release has written its newest formats, so that the test needs their readers.
func checkFormats(t *testing.T, version string, isZeroCreated bool, n *cluster.Node, backup string) {
	t.Helper()
	dataFormat, backupFormat := 1, 1
	switch {
	case isZeroCreated:
		dataFormat, backupFormat = 5, 4
	case isAtLeast(version, "1.4.0"):
		dataFormat, backupFormat = 4, 3
	case isAtLeast(version, "1.3.0"):
		dataFormat, backupFormat = 3, 2
	case isAtLeast(version, "preview-2"):
		dataFormat, backupFormat = 2, 2
	}
	for path, want := range map[string]string{
		filepath.Join(n.Data, "format"): fmt.Sprintf("snakes data format %d\n", dataFormat),
		backup:                          fmt.Sprintf("snakes-backup %d\n", backupFormat),
	} {
		content, err := os.ReadFile(path)
		cluster.Must(t, err)
		if got := content[:min(len(content), len(want))]; string(got) != want {
			t.Errorf("%s starts with %q, want %q", path, got, want)
		}
	}
	if (isZeroCreated || isAtLeast(version, "1.7.0")) && !hasOmittingHead(t, n) {
		t.Error("the journal has no head of format 2")
	}
}

// hasOmittingHead reports whether the journal of n has a head that omits a value.
func hasOmittingHead(t *testing.T, n *cluster.Node) bool {
	segments, err := filepath.Glob(filepath.Join(n.Data, "journal", "0*"))
	cluster.Must(t, err)
	for _, segment := range segments {
		content, err := os.ReadFile(segment)
		if !errors.Is(err, os.ErrNotExist) { // a checkpoint may have removed it
			cluster.Must(t, err)
		}
		if omittingHead.Match(content) {
			return true
		}
	}
	return false
}

var omittingHead = regexp.MustCompile(`vnd\.snakes\.head.{1,8}format.{1,3}2`)

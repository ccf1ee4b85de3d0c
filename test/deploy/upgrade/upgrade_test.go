//go:build system

// Package upgrade runs clusters that mix this version with the previous release, upgrading and
// downgrading their nodes. It also checks that data and backups of all releases stay readable.
package upgrade

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

const patience = time.Minute

// buildDir holds the builds of earlier releases, which all tests share.
var buildDir string

func TestMain(m *testing.M) {
	var err error
	if buildDir, err = os.MkdirTemp("", "snakes-releases-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := cluster.Main(m)
	if err := os.RemoveAll(buildDir); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

// builds maps a version to a function that builds the release once.
var builds sync.Map

// build returns the path of the binary of a release. It needs the history of the repository.
func build(t *testing.T, version string) string {
	t.Helper()
	once, _ := builds.LoadOrStore(version, sync.OnceValues(func() (string, error) {
		dir := filepath.Join(buildDir, version)
		if err := os.Mkdir(dir, 0o755); err != nil {
			return "", err
		}
		path, _, err := release.Build(context.Background(), version, dir)
		return path, err
	}))
	path, err := once.(func() (string, error))()
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "this test builds an earlier release: %v; git fetch --unshallow --tags", err)
	}
	cluster.Must(t, err)
	return path
}

// buildPrevious returns the binary of the only release that shares a cluster with this one.
func buildPrevious(t *testing.T) string { return build(t, release.Previous().Version) }

// buildOrdinary returns the binary of the last release that stores Redis data as plain keys, which need a conversion.
func buildOrdinary(t *testing.T) string { return build(t, release.LastOrdinary) }

// buildSinceOrdinary returns the binaries through which a rolling upgrade leads from buildOrdinary to this release.
func buildSinceOrdinary(t *testing.T) (binaries []string) {
	for _, r := range release.All() {
		if !isAtLeast(release.LastOrdinary, r.Version) {
			binaries = append(binaries, build(t, r.Version))
		}
	}
	return append(binaries, cluster.Binary(t))
}

// story is a cluster whose nodes change to other releases while it is used.
type story struct {
	*cluster.Cluster
	t    *testing.T
	want map[string]string // the last value of each key; empty if it was deleted
	step int
}

func newStory(t *testing.T, binary string, args ...string) *story {
	return &story{cluster.New(t, cluster.Options{
		// The first preview ignores the variable, but would reject the flag.
		Nodes: 3, Binary: binary, Args: args, Env: []string{"SNAKES_KEYS=any"},
	}), t, make(map[string]string), 0}
}

// use writes, replaces and deletes keys through each node, and then reads all keys from each node.
func (s *story) use(what string) {
	s.t.Helper()
	s.step++
	for i, n := range s.Running() {
		own, shared, gone := fmt.Sprintf("step%dnode%d", s.step, i), "shared", fmt.Sprintf("gone%d", i)
		for key, value := range map[string]string{own: what, shared: what + own, gone: "to be deleted"} {
			if err := n.Put(key+"?w=all", value).Expect(http.StatusCreated); err != nil {
				s.t.Fatalf("%s: %v", what, err)
			}
			s.want[key] = value
		}
		if err := n.Do(http.MethodDelete, "/"+gone+"?w=all", "").Expect(http.StatusNoContent); err != nil {
			s.t.Fatalf("%s: %v", what, err)
		}
		s.want[gone] = ""
	}
	s.check(what)
}

// check reads all keys from each node at each consistency level, and waits for the nodes to
// converge.
func (s *story) check(what string) {
	s.t.Helper()
	for _, n := range s.Running() {
		for key, value := range s.want {
			status, body := http.StatusOK, []string{value}
			if value == "" {
				status, body = http.StatusNotFound, nil
			}
			for _, level := range []string{"all", "one"} {
				if err := n.Do(http.MethodGet, "/"+key+"?r="+level, "").Expect(status, body...); err != nil {
					s.t.Fatalf("%s: %v", what, err)
				}
			}
		}
		if err := n.Do(http.MethodGet, "/-/keys?prefix=step&r=all", "").Expect(http.StatusOK); err != nil {
			s.t.Fatalf("%s: %v", what, err)
		}
	}
	s.Await(patience, what+": the same digest everywhere", func() error {
		digests := make(map[string]string)
		for _, n := range s.Running() {
			d, err := n.Digest()
			if err != nil {
				return err
			}
			digests[d.Digest] = n.String()
		}
		if len(digests) != 1 {
			return fmt.Errorf("got %v", digests)
		}
		return nil
	})
}

// useMore uses the features that the first preview lacks, through each node: conditional writes,
// TTLs, and keys with any characters. Nodes enable them shortly after they learn that all others
// support them.
func (s *story) useMore(what string) {
	s.t.Helper()
	s.step++
	for i, n := range s.Running() {
		once, ends, user := fmt.Sprintf("step%donce%d", s.step, i), fmt.Sprintf("step%dends%d", s.step, i), fmt.Sprintf("step%d/user@%d", s.step, i)
		s.Await(patience, what+": values that end", func() error { return n.Put(ends+"?ttl=1h&w=all", what).Expect(http.StatusCreated) })
		s.keepEnds(n, ends, what)
		s.Await(patience, what+": keys of all characters", func() error { return n.Put(user+"?w=all", what).Expect(http.StatusCreated) })
		for _, status := range []int{http.StatusCreated, http.StatusPreconditionFailed} {
			if err := n.Do(http.MethodPut, "/"+once, what, "If-None-Match: *").Expect(status); err != nil {
				s.t.Fatalf("%s: %v", what, err)
			}
		}
		s.want[once], s.want[ends], s.want[user] = what, what, what
	}
	s.check(what)
}

// keepEnds replaces a value that has a TTL, and renews it, through n. The value must still have a
// TTL after each step.
func (s *story) keepEnds(n *cluster.Node, key, value string) {
	s.t.Helper()
	for query, body := range map[string]string{"?ttl=keep": value, "?value=keep&ttl=2h": ""} {
		if err := n.Put(key+query, body).Expect(http.StatusCreated); err != nil {
			s.t.Errorf("%s, through %s: %v", query, n.Name, err)
		}
		if got := n.Get(key); got.Header.Get("Expires") == "" || got.Body != value {
			s.t.Errorf("after %s through %s: got %s, want a value that ends", query, n.Name, got)
		}
	}
}

// change restarts one node on its data with another binary, after it has missed some writes.
func (s *story) change(n *cluster.Node, binary, what string) {
	s.t.Helper()
	n.Stop()
	other := s.Running()[0]
	s.Await(patience, what+": the others take writes", func() error { return other.Put("missed", what).Expect(http.StatusCreated) })
	s.want["missed"] = what
	n.Binary = binary
	n.Start()
	s.AwaitMembers(patience)
	s.use(what)
	s.useMore(what)
}

// Each node is upgraded in turn and then downgraded again. The cluster is used after every step.
func TestReleasesInteroperateOnTheWireAndOnDisk(t *testing.T) {
	t.Parallel()
	upgradeAndDowngrade(t, buildPrevious(t))
}

func upgradeAndDowngrade(t *testing.T, old string) {
	current := cluster.Binary(t)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("a secret of the two releases\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newStory(t, old, "--bind", "127.0.0.1", "--secret-file", secret)
	s.Start()
	s.use("before the upgrade")
	for i, n := range s.Nodes() {
		s.change(n, current, fmt.Sprintf("%d of 3 upgraded", i+1))
	}
	for i, n := range s.Nodes() {
		s.change(n, old, fmt.Sprintf("%d of 3 downgraded", i+1))
	}
}

// A node of either release joins a cluster of the other, and receives all its data.
func TestReleasesJoinEachOther(t *testing.T) {
	joinEachOther(t, buildPrevious(t))
}

func joinEachOther(t *testing.T, old string) {
	for _, row := range []struct {
		name    string
		forward bool
	}{{"a new node joins", true}, {"an old node joins", false}} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			there, joins := old, cluster.Binary(t)
			if !row.forward {
				there, joins = joins, there
			}
			s := newStory(t, there)
			s.Start()
			s.use("before it joins")
			n := s.AddNode()
			n.Binary = joins
			n.Start("--join", s.Node(0).Addr())
			s.AwaitMembers(patience)
			s.check("after it joined")
			s.use("with it")
		})
	}
}

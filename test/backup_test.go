//go:build e2e

package test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// saved is the output of verify for a backup.
type saved struct {
	Keys      int    `json:"keys"`
	Deletions int    `json:"deletions"`
	Digest    string `json:"digest"`
}

// backup saves a backup of n, and returns its path and summary.
func backup(t *testing.T, n *cluster.Node) (file string, s saved) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "keys.backup")
	mustSnakes(t, n, "backup", file)
	must(t, json.Unmarshal([]byte(mustSnakes(t, nil, "verify", file, "-o", "json")), &s))
	return file, s
}

// wantRestored restores a backup at n and checks the output.
func wantRestored(t *testing.T, n *cluster.Node, want string, args ...string) {
	t.Helper()
	if got := mustSnakes(t, n, append([]string{"restore"}, args...)...); got != want+"\n" {
		t.Errorf("snakes restore %s: got %q, want %q", strings.Join(args, " "), got, want)
	}
}

// writing is a set of clients that write numbers, each to its own keys.
type writing struct {
	mu           sync.Mutex // guards acknowledged
	acknowledged acknowledged
	stop         context.CancelFunc
	running      sync.WaitGroup
}

// acknowledged maps each key to its last acknowledged number, or to 0 if it was permanently
// deleted.
type acknowledged map[string]int

// startWriters starts clients that write through the nodes.
func startWriters(t *testing.T, writers int, nodes ...*cluster.Node) *writing {
	ctx, stop := context.WithCancel(t.Context())
	w := &writing{acknowledged: make(acknowledged), stop: stop}
	t.Cleanup(func() { stop(); w.running.Wait() })
	for i := range writers {
		n := nodes[i%len(nodes)]
		w.running.Go(func() {
			for number := 1; ctx.Err() == nil; number++ {
				key := fmt.Sprintf("w%dx%d", i, number%20)
				if n.Put(key, strconv.Itoa(number)).Status == 201 {
					w.note(key, number)
				}
				key = fmt.Sprintf("d%dx%d", i, number)
				if number%7 == 0 && n.Put(key, "x").Status == 201 && n.Delete(key).Status == 204 {
					w.note(key, 0)
				}
			}
		})
	}
	return w
}

func (w *writing) note(key string, number int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acknowledged[key] = number
}

// currentAcks returns the writes that have been acknowledged so far.
func (w *writing) currentAcks() acknowledged {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.acknowledged)
}

// end stops the clients and returns the acknowledged writes.
func (w *writing) end() acknowledged {
	w.stop()
	w.running.Wait()
	return w.currentAcks()
}

// checkAt returns an error unless n stores each acknowledged write, or a later one, locally.
func (a acknowledged) checkAt(n *cluster.Node) error {
	for key, least := range a {
		got := n.Get(key + "?r=1")
		if least == 0 {
			if err := got.Expect(404); err != nil {
				return fmt.Errorf("%s was deleted: %w", key, err)
			}
			continue
		}
		if number, err := strconv.Atoi(got.Body); got.Status != 200 || err != nil || number < least {
			return fmt.Errorf("%s: %s, want %d or a later number", key, got, least)
		}
	}
	return nil
}

// wipeAll restarts all nodes with empty data directories, at the same addresses.
func wipeAll(c *cluster.Cluster) {
	for _, n := range c.Nodes() {
		n.Kill()
		n.Wipe()
	}
	c.Start()
}

// hasTombstones returns an error unless each node keeps exactly that many tombstones.
func hasTombstones(want int, nodes ...*cluster.Node) error {
	var errs []error
	for _, n := range nodes {
		m, err := n.Members()
		if err == nil && m.Tombstones != want {
			err = fmt.Errorf("%s sees %s, want %d tombstones", n, m, want)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Writes continue during the backup. All disks are then wiped, and the backup restores the data.
func TestBackupBringsBackAClusterThatLostEverything(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	fill(t, "kept", 200, 0, c.Nodes()...)
	must(t, c.Node(0).Do("PUT", "/picture", "\x89PNG", "Content-Type: image/png").Expect(201))
	fill(t, "gone", 20, 0, c.Nodes()...)
	fill(t, "gone", 0, 20, c.Nodes()...)
	w := startWriters(t, 6, c.Nodes()...)
	c.Await(time.Minute, "some writes", func() error {
		if got := len(w.currentAcks()); got < 100 {
			return fmt.Errorf("%d keys were written", got)
		}
		return nil
	})
	before := w.currentAcks()
	amongWrites, _ := backup(t, c.Node(1))
	last := w.end()
	c.AwaitConverged(time.Minute)
	wantDigest, err := c.Node(0).Digest()
	must(t, err)
	atRest, s := backup(t, c.Node(2))
	if s.Digest != wantDigest.Digest || s.Keys != wantDigest.Keys || s.Deletions < 20 {
		t.Errorf("backup: got %+v, want the digest and the keys of %+v, and the deletions", s, wantDigest)
	}

	wipeAll(c)
	mustSnakes(t, c.Node(0), "restore", amongWrites)
	c.AwaitConverged(time.Minute)
	must(t, before.checkAt(c.Node(2)))

	wipeAll(c)
	wantRestored(t, c.Node(1), fmt.Sprintf("restored %d of %d records: 0 already present, 0 superseded by newer writes", s.Keys+s.Deletions, s.Keys+s.Deletions), atRest)
	for _, n := range c.Nodes() {
		c.Await(time.Minute, "the digest of before", func() error {
			got, err := n.Digest()
			if err == nil && (got.Digest != wantDigest.Digest || got.Keys != wantDigest.Keys) {
				err = fmt.Errorf("%s has digest %s of %d keys, want %s of %d", n, got.Digest, got.Keys, wantDigest.Digest, wantDigest.Keys)
			}
			return err
		})
	}
	must(t, last.checkAt(c.Node(0)))
	if got := c.Node(2).Get("picture?r=1"); got.Body != "\x89PNG" || got.Header.Get("Content-Type") != "image/png" {
		t.Errorf("got %s of type %s", got, got.Header.Get("Content-Type"))
	}
	c.Await(time.Minute, "the deletions", func() error { return hasTombstones(s.Deletions, c.Nodes()...) })

	// A second restore, through another node, changes nothing.
	wantRestored(t, c.Node(0), fmt.Sprintf("restored 0 of %d records: %d already present, 0 superseded by newer writes", s.Keys+s.Deletions, s.Keys+s.Deletions), atRest)
	// All seen sets are equal, and have no gaps for overwritten writes.
	c.Await(time.Minute, "equal seen sets", func() error {
		first, err := c.Node(0).Digest()
		if err != nil {
			return err
		}
		for _, n := range c.Nodes() {
			d, err := n.Digest()
			if err != nil {
				return err
			}
			if fmt.Sprint(d.Seen) != fmt.Sprint(first.Seen) {
				return fmt.Errorf("%s has seen %v, %s %v", n, d.Seen, c.Node(0), first.Seen)
			}
		}
		return nil
	})
	must(t, c.Node(0).Put("after", "a write").Expect(201))
	must(t, c.Node(1).Delete("kept1").Expect(204))
	c.AwaitConverged(time.Minute)
}

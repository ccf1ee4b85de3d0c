//go:build e2e

package test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// On every node, a directory is in the place of one key's file, as after a faulty copy.
func TestAKeyWhoseFileCannotBeWrittenStopsNoOther(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	const key, dir = "secretkey", "ad" // the first byte of the key's SHA-256
	for _, n := range c.Running() {
		if err := os.MkdirAll(filepath.Join(n.Data, "keys", dir, key), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	use := func(value string) {
		t.Helper()
		for _, n := range c.Running() {
			for _, k := range []string{key, "other"} {
				if err := n.Put(k+"?w=all", value).Expect(http.StatusCreated); err != nil {
					t.Fatal(err)
				}
			}
		}
		c.Await(time.Minute, "all to say that they hold a record", func() error {
			for _, n := range c.Running() {
				if a := n.Get("-/members"); !strings.Contains(a.Body, `"held":1,"held_cause":"is a directory"`) {
					return fmt.Errorf("%s: got %v", n.Name, a)
				}
			}
			return nil
		})
	}
	use("before")
	for _, n := range c.Running() {
		n.Kill()
		n.Start()
	}
	c.AwaitMembers(time.Minute)
	use("after")
	for _, n := range c.Running() {
		if got := n.Get(key + "?r=1"); got.Body != "after" {
			t.Errorf("%s: got %q, want after", n.Name, got.Body)
		}
		if strings.Contains(n.Log(), key) {
			t.Errorf("the log of %s names the key", n.Name)
		}
	}
}

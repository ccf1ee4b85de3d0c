//go:build system

package upgrade

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// A node of either release replaces a corrupt value with the copy from a node of the other.
func TestDamagedValuesComeBackBetweenReleases(t *testing.T) {
	t.Parallel()
	repairBetweenReleases(t, buildPrevious(t))
}

func repairBetweenReleases(t *testing.T, old string) {
	c := cluster.New(t, cluster.Options{Nodes: 2})
	c.Node(0).Binary = old
	c.Start()
	value := strings.Repeat("v", 1<<20) // too large for a node to keep it in memory
	for i, n := range c.Nodes() {
		key := fmt.Sprint("damaged", i)
		must := func(err error) {
			if err != nil {
				t.Fatalf("%s: %v", n, err)
			}
		}
		must(n.Put(key+"?w=all", value).Expect(http.StatusCreated))
		n.Stop()
		must(os.RemoveAll(filepath.Join(n.Data, "journal"))) // otherwise the node would repair the file from it
		files, err := filepath.Glob(filepath.Join(n.Data, "keys", "*", key))
		if err != nil || len(files) != 1 {
			t.Fatalf("files of %s: got %q, %v", key, files, err)
		}
		must(os.WriteFile(files[0], []byte("nonsense"), 0o600))
		n.Start()
		c.AwaitMembers(patience)
		// Inspecting reads the file without triggering the read repair that a GET of the key would.
		must(n.Do(http.MethodGet, "/-/inspect/"+key, "").Expect(http.StatusOK))
		c.Await(patience, key+" to come back", func() error {
			content, err := os.ReadFile(files[0])
			if err == nil && !strings.HasSuffix(string(content), value) {
				err = errors.New("the file is still damaged")
			}
			return err
		})
		if strings.Contains(n.Log(), "from the journal") {
			t.Errorf("%s had the value in its journal", n)
		}
		must(n.Get(key+"?r=one").Expect(http.StatusOK, value))
	}
	c.AwaitConverged(patience)
}

// No majority can report the version of such a key, so the write needs a probe of its own.
func TestKeysCorruptOnAllMembersCanBeWrittenBetweenReleases(t *testing.T) {
	t.Parallel()
	for oldNodes := 1; oldNodes <= 2; oldNodes++ {
		t.Run(fmt.Sprint(oldNodes, " of the previous release"), func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Nodes: 3})
			for i := range oldNodes {
				c.Node(i).Binary = buildPrevious(t)
			}
			c.Start()
			var keys []string
			for i := range c.Nodes() {
				keys = append(keys, fmt.Sprint("replaced", i), fmt.Sprint("deleted", i))
			}
			corruptEverywhere(t, c, keys)
			for i, n := range c.Nodes() {
				cluster.Must(t, n.Put(fmt.Sprint("replaced", i), "new").Expect(http.StatusCreated))
				cluster.Must(t, n.Do(http.MethodDelete, fmt.Sprint("/deleted", i), "").Expect(http.StatusNoContent))
				cluster.Must(t, n.Put(fmt.Sprint("healthy", i), "new").Expect(http.StatusCreated))
				for _, reader := range c.Nodes() {
					cluster.Must(t, reader.Get(fmt.Sprint("replaced", i)).Expect(http.StatusOK, "new"))
					cluster.Must(t, reader.Get(fmt.Sprint("deleted", i)).Expect(http.StatusNotFound))
				}
			}
			c.AwaitConverged(patience)
		})
	}
}

// corruptEverywhere writes the keys, and returns once every node has found its files of them corrupt.
func corruptEverywhere(t *testing.T, c *cluster.Cluster, keys []string) {
	for _, key := range keys {
		cluster.Must(t, c.Node(0).Put(key+"?w=all", "old").Expect(http.StatusCreated))
	}
	for _, n := range c.Nodes() {
		n.Stop()
	}
	for _, n := range c.Nodes() {
		cluster.Must(t, os.RemoveAll(filepath.Join(n.Data, "journal")))
		for _, key := range keys {
			files, err := filepath.Glob(filepath.Join(n.Data, "keys", "*", key))
			if err != nil || len(files) != 1 {
				t.Fatalf("files of %s: got %q, %v", key, files, err)
			}
			cluster.Must(t, os.WriteFile(files[0], []byte("nonsense"), 0o600))
		}
		n.Launch()
	}
	c.AwaitMembers(patience)
	for _, n := range c.Nodes() {
		for _, key := range keys {
			if n.Get(key).Status < http.StatusInternalServerError {
				t.Fatalf("%s does not report that %s is corrupt", n, key)
			}
		}
	}
}

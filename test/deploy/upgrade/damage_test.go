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

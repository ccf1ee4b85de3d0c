package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/membership"
)

func TestRejectedDirectoryStaysOut(t *testing.T) {
	t.Parallel()
	for _, second := range []string{"copy", "original"} {
		t.Run(second+" starts second", func(t *testing.T) {
			t.Parallel()
			nodes := runCluster(t, Config{}, "a", "b", "c")
			nodes[2].stop(t)()
			admitted := Config{Name: "c", Data: nodes[2].cfg.Data, Join: nodes[2].cfg.Join}
			rejected := admitted
			rejected.Data = t.TempDir()
			if err := os.CopyFS(rejected.Data, os.DirFS(admitted.Data)); err != nil {
				t.Fatal(err)
			}
			if second == "original" {
				admitted, rejected = rejected, admitted
			}
			nodes[2] = run(t, admitted)
			awaitStates(t, "3: alive alive alive", nodes...)
			wantRejection := func(err error) {
				t.Helper()
				if !errors.Is(err, membership.ErrDuplicateID) || !strings.Contains(err.Error(), "cannot tell which") ||
					!strings.Contains(err.Error(), "empty volume") {
					t.Fatalf("got %v, want a rejection with a way out", err)
				}
			}
			wantRejection(Serve(t.Context(), rejected))
			nodes[2].stop(t)()
			_, err := Open(rejected)
			wantRejection(err)

			nodes[2] = run(t, admitted) // at another address
			awaitStates(t, "3: alive alive alive", nodes...)
			nodes[2].stop(t)()
			if second == "original" {
				rejected.Data = t.TempDir()
			} else if err := os.Remove(filepath.Join(rejected.Data, "state", "duplicate")); err != nil {
				t.Fatal(err)
			}
			nodes[2] = run(t, rejected)
			awaitStates(t, "3: alive alive alive", nodes...)
		})
	}
}

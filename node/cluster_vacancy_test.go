package node

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/roster"
)

// A node can be stopped after it has saved its removal and before it has archived its data. NoRejoin
// must not keep it down then, because it has not left.
func TestAVacatedNodeRejoinsDespiteNoRejoin(t *testing.T) {
	dir := t.TempDir()
	store, err := disk.Open(disk.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	r, _ := roster.New(strings.Repeat("a", 32)).With(roster.Change{Add: store.NodeID()})
	change, _ := r.Vacate(store.NodeID())
	r, _ = r.With(change)
	saved, _ := json.Marshal(roster.Knowledge{Roster: r})
	if err := errors.Join(store.SaveState("roster", saved), store.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Config{Data: dir, Bind: "127.0.0.1"}); !errors.Is(err, membership.ErrVacated) {
		t.Fatalf("Open: got %v, want ErrVacated", err)
	}
	end := serve(t, Config{Data: dir, NoRejoin: true})
	for deadline := time.Now().Add(time.Minute); !fileExists(dir + "/aside"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the node has not archived its data")
		}
	}
	if err := end(); err != nil {
		t.Error(err)
	}
}

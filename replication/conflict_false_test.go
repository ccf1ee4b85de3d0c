package replication_test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// At any levels, each write of a single client follows its previous one, even if another node's
// disk acknowledged that.
func TestWritesOfOneClientCauseNoConflict(t *testing.T) {
	for name, disk := range map[string]time.Duration{"quick disk": 0, "slow disk": 200 * time.Millisecond} {
		t.Run(name, func(t *testing.T) { testOneClient(t, disk) })
	}
}

func testOneClient(t *testing.T, disk time.Duration) {
	inCluster(t, "abcde", setup{}, func(t *testing.T, cl cluster) {
		for i, id := range []string{"a", "b", "c", "d", "e"} {
			time.Sleep(time.Duration(i) * 130 * time.Millisecond) // varies the timing relative to the exchanges
			cl[id].syncer(t)
		}
		time.Sleep(10 * time.Second)
		cl["a"].store.BeforeApply = func([]replication.Record) { time.Sleep(disk) }
		for pause := 50 * time.Millisecond; pause < 3*time.Second; pause += 50 * time.Millisecond {
			cl["a"].mustPut(t, "k", "first", replication.LevelOne)
			time.Sleep(100 * time.Millisecond) // the slow disk has the next write when this one is done
			cl["a"].mustPut(t, "k", "next", replication.LevelOne)
			time.Sleep(pause)
			cl["a"].mustPut(t, "k", "second "+pause.String(), replication.LevelDefault)
			time.Sleep(3 * time.Second)
		}
		if got := cl.losers(t, "a", "k"); len(got) > 0 {
			t.Errorf("got %q as lost", got)
		}
	})
}

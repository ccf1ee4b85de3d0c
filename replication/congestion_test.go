package replication_test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func commitValue(t *testing.T, n *node, value []byte) (key string, err error) {
	t.Helper()
	next := func(replication.Record) (replication.Record, bool) { return replication.Record{Value: value}, true }
	_, err = n.UpdateHead(t.Context(), headKey, new(replication.Series), next)
	return headKey, err
}

func writeValueBack(t *testing.T, n *node, value []byte) (key string, err error) {
	t.Helper()
	r := replication.Record{Key: "9/k", Value: value}
	r.Version.Timestamp = version.WriteBackAt(time.Now().UnixNano(), 0)
	_, _, err = n.WriteBack(replication.EnsureDeadline(t.Context()), []replication.Record{r}, replication.LevelQuorum)
	return r.Key, err
}

func TestLargeWriteSkipsOnlyACongestedMember(t *testing.T) {
	const large = replication.LargeMessage
	writes := map[string]func(*testing.T, *node, []byte) (string, error){
		"commit": commitValue, "write-back": writeValueBack,
	}
	for name, row := range map[string]struct {
		size                                   int
		isLagging, isAwaited, isBusy, isNeeded bool
		isSent                                 bool
	}{
		"lagging":     {size: large, isLagging: true, isBusy: true},
		"awaited":     {size: large, isAwaited: true, isBusy: true},
		"needed":      {size: large, isAwaited: true, isBusy: true, isNeeded: true, isSent: true},
		"punctual":    {size: large, isBusy: true, isSent: true},
		"idle link":   {size: large, isLagging: true, isSent: true},
		"small value": {size: 1000, isLagging: true, isBusy: true, isSent: true},
	} {
		for kind, write := range writes {
			runInCluster(t, name+" "+kind, "abc", setup{}, func(t *testing.T, cl cluster) {
				a := cl["a"]
				a.peers.set("b", takes(time.Millisecond))
				if row.isLagging {
					a.peers.set("c", takes(40*time.Millisecond))
					a.commitFor(t, time.Second)
				}
				if row.isAwaited {
					a.SetAwaited([]string{"c"})
				}
				if row.isBusy {
					a.reportProgress("c", time.Second)
				}
				if row.isNeeded {
					a.peers.set("b", refuses)
				}
				time.Sleep(100 * time.Millisecond) // until no earlier commit is in flight
				key, err := write(t, a, make([]byte, row.size))
				time.Sleep(2 * time.Second) // until c would have the value
				stored, _ := cl["c"].Replica.Fetch(key)
				if isSent := len(stored.Value) == row.size; err != nil || isSent != row.isSent {
					t.Errorf("got the error %v, and c has the value: %t, want %t", err, isSent, row.isSent)
				}
			})
		}
	}
}

func TestAwaitedMemberSlowsDownTheCommitsThatSkipIt(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.SetAwaited([]string{"c"})
		a.Replica.Transfers.NoteProgress("c")
		began := time.Now()
		_, err := commitValue(t, a, make([]byte, replication.LargeMessage))
		if took := time.Since(began); err != nil || took < 500*time.Millisecond {
			t.Errorf("the commit took %v and returned %v, want half a second and no error", took, err)
		}
	})
}

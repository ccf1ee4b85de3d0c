package replication_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// recorder is an Observer that describes what it receives.
type recorder struct{ list[string] }

func observe(n *node) *recorder {
	r := new(recorder)
	n.Replica.SetObserver(r)
	return r
}

func (*recorder) IsActive() bool { return true }
func (r *recorder) Missed()      { r.add("missed") }

func (r *recorder) Observe(t replication.Transition) {
	switch {
	case t.IsUnconfirmed:
		r.add("expired?")
	case t.HadExpired:
		r.add("expired")
	case t.After.Deleted:
		r.add("del")
	default:
		r.add("set")
	}
}

func (r *recorder) want(t *testing.T, want string) {
	t.Helper()
	if got := strings.Join(r.all(), " "); got != want {
		t.Errorf("observed %q, want %q", got, want)
	}
}

// expiringAt returns a value of k with version at(written) that expires at the time of at(expires).
func expiringAt(written, expires int) replication.Record {
	r := record("k", "v", at(written))
	r.Ends = time.Unix(0, at(expires).Wall).UnixMilli()
	return r
}

func TestNodeThatMissedARenewalDoesNotExpireTheValue(t *testing.T) {
	for name, link := range map[string]link{"connected": nil, "partitioned": refuses} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			events := observe(a)
			cl.put(t, "abc", expiringAt(0, 2))
			cl.put(t, "bc", expiringAt(1, 3600))
			a.peers.set("bc", link)
			a.peers.page = func(string, uint64, uint64) (replication.Page, error) { return replication.Page{}, errRefused }
			a.syncer(t)
			time.Sleep(20 * time.Second)
			events.want(t, "")
			a.peers.set("bc", nil)
			setHook(a.peers, &a.peers.page, nil)
			time.Sleep(time.Minute)
			events.want(t, "set")
		})
	}
}

func TestTransitionsOfRecordsThatArriveAfterTenSeconds(t *testing.T) {
	successor := tombstone("k", at(5))
	successor.Version.Timestamp = at(0).Next()
	for name, test := range map[string]struct {
		stored, arriving replication.Record
		want             string
	}{
		"renewal in time":       {expiringAt(0, 2), expiringAt(1, 60), "set"},
		"delete in time":        {expiringAt(0, 2), tombstone("k", at(1)), "del"},
		"write after expiry":    {expiringAt(0, 2), expiringAt(3, 60), "expired?"},
		"tombstone of expiry":   {expiringAt(0, 2), successor, "expired"},
		"delete by prefix":      {expiringAt(0, 60), successor, "del"},
		"overtaken write":       {tombstone("k", at(9)), expiringAt(8, 60), "missed"},
		"concurrent write":      {tombstone("k", at(11)), expiringAt(10, 60), ""},
		"duplicate":             {expiringAt(0, 60), expiringAt(0, 60), ""},
		"overtaken expiry only": {expiringAt(3, 60), successor, ""},
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			events := observe(cl["a"])
			cl.put(t, "a", test.stored)
			time.Sleep(10 * time.Second)
			cl["a"].Replica.Write([]replication.Record{test.arriving})
			events.want(t, test.want)
		})
	}
}

func TestPullThatSkipsAWriteIsReported(t *testing.T) {
	for wasFenced, want := range map[bool]string{false: "del missed", true: "del"} {
		runInCluster(t, fmt.Sprint("fenced ", wasFenced), "abc", setup{}, func(t *testing.T, cl cluster) {
			events := observe(cl["a"])
			skipped := record("k", "v", at(0))
			if wasFenced {
				cl.promise(t, "a")
				cl["a"].Replica.Write([]replication.Record{skipped})
			}
			cl.put(t, "bc", skipped)
			cl.put(t, "bc", tombstone("k", at(61)))
			cl["a"].syncer(t)
			time.Sleep(5 * time.Second)
			events.want(t, want)
		})
	}
}

func TestPullThatOvertakesAWriteInFlightIsNotReported(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		events := observe(cl["a"])
		overtaken := record("k", "v", at(0))
		cl.put(t, "bc", overtaken)
		cl.put(t, "bc", record("k", "v", at(1)))
		cl["a"].syncer(t)
		time.Sleep(300 * time.Millisecond)
		events.want(t, "set")
		cl["a"].Replica.Write([]replication.Record{overtaken})
		time.Sleep(5 * time.Second)
		events.want(t, "set")
	})
}

func TestSlowReplicaIsSentTheTombstoneOfAnExpiredValue(t *testing.T) {
	for _, slow := range []string{"b", "c"} {
		runInCluster(t, slow, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.put(t, "abc", expiringAt(0, 1))
			time.Sleep(5 * time.Second)
			cl["a"].peers.set(slow, takes(500*time.Millisecond))
			cl.shows(t, "a", "k", replication.LevelQuorum)
			time.Sleep(5 * time.Second)
			cl.wantHeld(t, "k", "gone", "abc")
		})
	}
}

// faultyStore calls fault instead of applying records.
type faultyStore struct {
	replication.Store
	fault func() error
}

func (s faultyStore) Apply(records []replication.Record) []replication.Outcome {
	outcomes := make([]replication.Outcome, len(records))
	for i := range outcomes {
		outcomes[i].Err = s.fault()
	}
	return outcomes
}

func TestAwaitObservedFailsWhileTheDiskRejectsWrites(t *testing.T) {
	for name, fault := range map[string]func() error{
		"healthy": nil,
		"failed":  func() error { return replication.ErrReadOnly },
		"full":    func() error { return replication.ErrDiskFull },
		"hung": func() error {
			time.Sleep(10 * time.Second)
			return replication.ErrDiskHangs
		},
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			observe(a)
			if fault != nil {
				a.Replica.Store = faultyStore{a.store, fault}
			}
			a.peers.set("c", freezes) // a majority is enough
			cl["b"].mustPut(t, "k", "v", replication.LevelQuorum)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if err := a.AwaitObserved(ctx); errors.Is(err, context.DeadlineExceeded) != (fault != nil) {
				t.Errorf("got %v", err)
			}
			time.Sleep(time.Minute) // for the hung write
		})
	}
}

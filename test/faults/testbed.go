package faults

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
	"github.com/protocol7/snakes/test/support/histories"
	"github.com/protocol7/snakes/test/support/volume"
)

// testbed is the cluster under test, and the state that is carried from round to round.
type testbed struct {
	*cluster.Cluster
	t           testing.TB
	name        string // of the cluster
	nodes       []history.Endpoint
	hasReplicas bool
	rounds      int                        // the number of faults so far
	stored      map[string]histories.Found // the stored keys after the last round
	uncertain   map[string]bool            // keys that may still change, such as by a write with an unknown outcome
	asides      int                        // how often a node has set its data aside

	plain, mixed string           // the clients' settings, see history.Clients
	database     string           // the settings of the clients of database 0; empty means that there are none
	checkPrefix  string           // precedes the keys of 'snakes check', such as "9/" for a database
	load         *history.Clients // the clients of plain keys in the current round
	databaseLoad *history.Clients // those of database 0
	volumes      []*volume.Volume // the nodes' disks, if they have their own
}

// tombstoneAge is short, so that the tombstones of one round are purged during later rounds. No
// fault delays a write for longer.
const tombstoneAge = "20s"

// shortTombstoneAge purges tombstones even sooner. It suits faults that kill processes, because
// those leave no write in flight.
var shortTombstoneAge = []string{"--tombstone-age", "1s"}

// newTestbed starts a cluster with the setup that f needs. The cluster stops at the end of the
// test.
func newTestbed(t testing.TB, f fault, o cluster.Options) *testbed {
	t.Helper()
	o.Nodes = cmp.Or(o.Nodes, members)
	o.Network = f.network
	if f.clocks {
		self, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		o.Binary = self
		o.Env = append(o.Env, programVariable+"=1")
	}
	o.Args = append(o.Args, "--tombstone-age", tombstoneAge, "--checkpoint-size", "1MiB")
	o.Args = append(o.Args, f.args...)
	o.ClusterName = fmt.Sprintf("faults%d-%d", os.Getpid(), time.Now().UnixNano())
	s := &testbed{
		Cluster:   cluster.New(t, o),
		t:         t,
		name:      o.ClusterName,
		plain:     cmp.Or(f.plain, "d"),
		mixed:     cmp.Or(f.mixed, "qqaooccccmm"),
		database:  "snmm",
		stored:    map[string]histories.Found{},
		uncertain: map[string]bool{},
	}
	if f.prepare != nil {
		f.prepare(s, f.mount)
	}
	s.Start()
	if f.replicas {
		s.hasReplicas = true
		s.startReplicas(f)
	}
	for _, n := range s.Nodes() {
		s.nodes = append(s.nodes, contents.EndpointOf(n))
	}
	return s
}

// countAsides returns how often the nodes have set their data aside. A node does that when it finds
// that its data is an old copy.
func (s *testbed) countAsides() (number int) {
	for _, n := range s.Nodes() {
		found, _ := filepath.Glob(filepath.Join(n.Data, "aside", "*")) // the pattern is valid
		number += len(found)
	}
	return number
}

// unsettledData returns the path of data that a node has set aside but not yet processed, or "" if
// there is none.
func unsettledData(n *cluster.Node) string {
	asides, _ := filepath.Glob(filepath.Join(n.Data, "aside", "*")) // the pattern is valid
	for _, path := range asides {
		if _, err := os.Stat(filepath.Join(path, "settled")); err != nil {
			return path
		}
	}
	return ""
}

// errDiverged means that all nodes are ready and connected, but store different data.
var errDiverged = errors.New("the replicas differ")

// checkSettled returns nil if no request is pending, and all nodes are ready, see each other alive,
// have processed the data that they set aside, and have the same digest.
func (s *testbed) checkSettled() error {
	if n := s.pending(); n > 0 {
		return fmt.Errorf("%d requests are pending", n)
	}
	if err := s.checkMembers(); err != nil {
		return err
	}
	// This listing waits for the write-backs of all databases, which would otherwise arrive after the comparison.
	if err := s.Nodes()[0].Do(http.MethodGet, "/-/keys?r=quorum&limit=1", "").Expect(http.StatusOK); err != nil {
		return err
	}
	var first cluster.Digest
	for i, n := range s.Nodes() {
		if err := n.Do(http.MethodGet, "/-/ready", "").Expect(http.StatusOK); err != nil {
			return err
		}
		if path := unsettledData(n); path != "" {
			return fmt.Errorf("%s has not yet processed the data that it set aside in %s", n, path)
		}
		d, err := n.Digest()
		if err != nil {
			return err
		}
		if i == 0 {
			first = d
		} else if d.Digest != first.Digest || d.Keys != first.Keys {
			return fmt.Errorf("%w: %s has %d keys, digest %s; the first node has %d, digest %s",
				errDiverged, n, d.Keys, d.Digest, first.Keys, first.Digest)
		}
	}
	return nil
}

// isPartitioned reports whether all nodes respond to clients, and yet one considers another failed.
func (s *testbed) isPartitioned() bool {
	partitioned := false
	for _, n := range s.Nodes() {
		m, err := n.Members()
		if err != nil {
			return false
		}
		if slices.ContainsFunc(m.Members, func(m cluster.Member) bool { return m.State == "failed" }) {
			partitioned = true
		}
	}
	return partitioned
}

// compareWithEarlier verifies that the keys of earlier rounds have not changed, and remembers
// stored for the next round. past holds the operations of the current round.
func (s *testbed) compareWithEarlier(stored map[string]histories.Found, past []history.Operation) []history.Violation {
	var wrong []history.Violation
	for key, was := range s.stored {
		is, there := stored[key]
		switch {
		case s.uncertain[key]:
		case !there:
			wrong = append(wrong, history.Violationf(history.LostWrite,
				"%s had version %v in an earlier round and is missing now", key, was.Version))
		case is.Version != was.Version:
			wrong = append(wrong, history.Violationf(history.AmbiguousVersion,
				"%s changed from version %v to %v, although no client wrote it", key, was.Version, is.Version))
		}
	}
	for key := range stored {
		_, existed := s.stored[key]
		usesKey := func(o history.Operation) bool { return o.Key == key }
		if existed || s.uncertain[key] || slices.ContainsFunc(past, usesKey) {
			continue
		}
		wrong = append(wrong, history.Violationf(history.RevivedKey,
			"%s was deleted in an earlier round and exists again", key))
	}
	s.stored = stored
	for _, o := range past {
		if o.Kind != history.Get && o.Outcome == history.Unknown {
			s.uncertain[o.Key] = true
		}
	}
	return wrong
}

// settleIn polls checkSettled for at most limit, and returns the time and result of the last call.
func (s *testbed) settleIn(limit time.Duration) (time.Time, error) {
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		err := s.checkSettled()
		now := time.Now()
		if err == nil || now.Sub(start) > limit {
			return now, err
		}
	}
}

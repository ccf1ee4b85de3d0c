package faults

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/contents"
	"github.com/protocol7/snakes/test/volume"
)

// subject is the cluster that rounds hurt, and what it must have from earlier rounds.
type subject struct {
	*cluster.Cluster
	t      testing.TB
	name   string // of the cluster
	nodes  []history.Endpoint
	rounds int
	has    map[string]history.Found // of all rounds before
	loose  map[string]bool          // keys of has with a write that may still happen
	asides int                      // how many times a node has set data aside

	plain   string           // settings of some clients, see history.Clients
	mixed   string           // and of the others
	redis   bool             // 'snakes check' uses Redis commands, too
	legacy  bool             // a node runs a release before 1.2.0
	load    *history.Clients // of the round under way
	volumes []*volume.Volume // the disks of the nodes, if they have their own
}

// tombstoneAge is short, so that nodes forget deletes of one round during the next ones. No write
// is on its way for longer.
const tombstoneAge = "20s"

// soonForgotten is for faults that leave no write on its way: those that end processes, and with
// them their connections.
var soonForgotten = []string{"--tombstone-age", "1s"}

// newSubject starts a cluster that a fault can hurt. It ends with the test.
func newSubject(t testing.TB, f fault, o cluster.Options) *subject {
	t.Helper()
	o.Nodes = members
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
	s := &subject{Cluster: cluster.New(t, o), t: t, name: o.ClusterName, plain: cmp.Or(f.plain, "d"), mixed: cmp.Or(f.mixed, "qqaooccccsnmm"), redis: true, has: map[string]history.Found{}, loose: map[string]bool{}}
	if f.prepare != nil {
		f.prepare(s, f.mount)
	}
	s.Start()
	for _, n := range s.Nodes() {
		s.nodes = append(s.nodes, contents.EndpointOf(n))
	}
	return s
}

// countAsides returns how many times the nodes have set data aside, which they do when it turns
// out to be an old copy.
func (s *subject) countAsides() (number int) {
	for _, n := range s.Nodes() {
		found, _ := filepath.Glob(filepath.Join(n.Data, "aside", "*")) // the pattern is good
		number += len(found)
	}
	return number
}

// unsettledData returns the data that a node has set aside and not dealt with, if there is any.
func unsettledData(n *cluster.Node) string {
	asides, _ := filepath.Glob(filepath.Join(n.Data, "aside", "*")) // the pattern is good
	for _, path := range asides {
		if _, err := os.Stat(filepath.Join(path, "settled")); err != nil {
			return path
		}
	}
	return ""
}

// checkSettled returns nil when all requests have ended and all nodes are ready, see each other
// alive, have dealt with what they set aside and have the same.
func (s *subject) checkSettled() error {
	if n := s.load.Pending(); n > 0 {
		return fmt.Errorf("%d requests are under way", n)
	}
	if err := cluster.CheckMembers(s.Nodes()...); err != nil {
		return err
	}
	var first cluster.Digest
	for i, n := range s.Nodes() {
		if err := n.Do(http.MethodGet, "/-/ready", "").Expect(http.StatusOK); err != nil {
			return err
		}
		if path := unsettledData(n); path != "" {
			return fmt.Errorf("%s may write again what it set aside in %s", n, path)
		}
		d, err := n.Digest()
		if err != nil {
			return err
		}
		if i == 0 {
			first = d
		} else if d.Digest != first.Digest || d.Keys != first.Keys {
			return fmt.Errorf("%s has %d keys, digest %s; the first node has %d, digest %s", n, d.Keys, d.Digest, first.Keys, first.Digest)
		}
	}
	return nil
}

// compareWithEarlier compares what there is of earlier rounds' keys with what there was, and
// takes it as what has to be there from now on. The history is that of the round that ended.
func (s *subject) compareWithEarlier(has map[string]history.Found, past []history.Operation) []string {
	var wrong []string
	for key, was := range s.has {
		is, there := has[key]
		if (!there || is.Version != was.Version) && !s.loose[key] {
			wrong = append(wrong, fmt.Sprintf("%s was at %v rounds ago and is at %v, though nobody wrote it", key, was.Version, is.Version))
		}
	}
	for key := range has {
		if _, was := s.has[key]; !was && !s.loose[key] && !slices.ContainsFunc(past, func(o history.Operation) bool { return o.Key == key }) {
			wrong = append(wrong, key+" is there again, after it was deleted rounds ago")
		}
	}
	s.has = has
	for _, o := range past {
		if o.Kind != history.Get && o.Outcome == history.Unknown {
			s.loose[o.Key] = true
		}
	}
	return wrong
}

// settleIn waits until the subject is settled and returns when that was, or why it is not.
func (s *subject) settleIn(limit time.Duration) (time.Time, error) {
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		err := s.checkSettled()
		now := time.Now()
		if err == nil || now.Sub(start) > limit {
			return now, err
		}
	}
}

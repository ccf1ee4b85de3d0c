//go:build system

package power

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/cluster"
)

// session is a key whose value is written once, and whose TTL one client renews.
type session struct {
	key, value   string
	acknowledged version.Version // zero until the value is stored
}

// renew stores the value of s if necessary, and otherwise renews it. It returns the new version, or
// zero if the request failed.
func (s *session) renew(n *cluster.Node) version.Version {
	if s.acknowledged.IsZero() {
		return versionOf(n.Do(http.MethodPut, "/"+s.key+"?ttl=1h", s.value))
	}
	return versionOf(n.Do(http.MethodPut, "/"+s.key+"?ttl=1h&value=keep", ""))
}

// versionOf returns the version in the ETag of a successful response, and otherwise zero.
func versionOf(r cluster.Response) version.Version {
	if r.Err != nil || r.Status/100 != 2 {
		return version.Version{}
	}
	v, _ := version.Parse(strings.Trim(r.Header.Get("ETag"), `"`)) // zero if it is invalid
	return v
}

// renewalRig is a rig whose clients renew sessions.
type renewalRig struct {
	*rig
	sessions []*session
	renewals atomic.Int64 // acknowledged in all rounds
	marked   int          // cuts that left renewals in the journal
}

func newRenewalRig(t *testing.T, binary string) *renewalRig {
	r := &renewalRig{rig: newRigWith(t, late, "data", binary)}
	r.checkData = r.checkSessions
	for i := range 8 {
		key := fmt.Sprint("session", i)
		r.sessions = append(r.sessions, &session{key: key, value: strings.Repeat(key, 200<<(i%4))})
	}
	cluster.Must(t, r.startNode(plan{checkpoint: 1}, nil))
	return r
}

// checkSessions returns an error unless each session has its value, at the acknowledged version or
// a later one.
func (r *renewalRig) checkSessions() error {
	for _, s := range r.sessions {
		if s.acknowledged.IsZero() {
			continue
		}
		got := r.node.Get(s.key)
		if got.Err != nil || got.Status == http.StatusServiceUnavailable {
			return fmt.Errorf("read a session: %v", got)
		}
		if got.Body != s.value || versionOf(got).Compare(s.acknowledged) < 0 {
			return fmt.Errorf("%w: %v at %v, want version %v", errDataLoss, got, versionOf(got), s.acknowledged)
		}
		s.acknowledged = versionOf(got)
	}
	return nil
}

// runRenewals renews the sessions until the power is cut, and then restarts the node and verifies
// them. Another client fills the journal, so that checkpoints remove segments meanwhile.
func (r *renewalRig) runRenewals(p plan) error {
	var clients sync.WaitGroup
	var isOver atomic.Bool
	for _, s := range r.sessions {
		clients.Go(func() {
			for !isOver.Load() {
				v := s.renew(r.node)
				switch {
				case v.IsZero():
					time.Sleep(time.Millisecond)
				case r.volume.Outage().Began.IsZero(): // later responses prove nothing; see volume.Volume.Cut
					s.acknowledged = v
					r.renewals.Add(1)
				}
			}
		})
	}
	clients.Go(func() {
		for filler := strings.Repeat("f", 48<<10); !isOver.Load(); {
			r.node.Put("filler", filler)
		}
	})
	time.Sleep(loadTime / 2)
	if p.stopping {
		r.node.Terminate()
	}
	err := r.cutAt(p.cut)
	r.node.KillIfRunning()
	isOver.Store(true)
	clients.Wait()
	if err = errors.Join(err, r.restorePower()); err != nil {
		return fmt.Errorf("%w: %w", errRig, err)
	}
	if format, _ := os.ReadFile(filepath.Join(r.node.Data, "format")); strings.Contains(string(format), "format 3") {
		r.marked++
	}
	p.checkpoint = 1
	return r.startNode(p, p.starting)
}

func TestAPowerCutLosesNoRenewal(t *testing.T) {
	r := newRenewalRig(t, cluster.Binary(t))
	done := 0
	// A slow machine may need more rounds until one has had a checkpoint and renewals.
	for ; done < *rounds/8 || (r.marked == 0 || r.syncCount("syncall keys") == 0) && done < maxRounds; done++ {
		p := drawPlan(*seed + uint64(done))
		if err := r.runRenewals(p); err != nil {
			t.Fatalf("round %d of -seed %d: %v: %v", done+1, *seed, p, err)
		}
	}
	checkpoints := r.syncCount("syncall keys")
	t.Logf("%d rounds with %d renewals and %d checkpoints", done, r.renewals.Load(), checkpoints)
	if r.marked == 0 || checkpoints == 0 {
		t.Error("the journal never had renewals, or there were no checkpoints")
	}
}

// syncCount returns the number of syncs of a kind so far.
func (r *renewalRig) syncCount(kind string) int {
	syncs, _ := r.stopCounting()
	return syncs[kind]
}

// The planted bug lets a renewal refer to a value from before the last checkpoint.
func TestARenewalThatOutlivesItsBaseIsNoticed(t *testing.T) {
	const check = "w.stored.At.Compare(s.basesAfter) <= 0"
	r := newRenewalRig(t, buildWithBug(t, "../../disk/renewal.go", check, "w.stored.At.Segment == 0"))
	for i := range maxRounds {
		err := r.runRenewals(drawPlan(*seed + uint64(i)))
		if errors.Is(err, errDataLoss) {
			t.Logf("noticed in round %d of seed %d: %.300v", i+1, *seed, err)
			return
		}
		cluster.Must(t, err)
	}
	t.Errorf("no data was lost in %d rounds with %d renewals", maxRounds, r.renewals.Load())
}

// buildWithBug builds snakes with one text replaced in a source file, and returns the binary.
func buildWithBug(t *testing.T, file, correct, wrong string) string {
	t.Helper()
	source, err := filepath.Abs(file)
	cluster.Must(t, err)
	text, err := os.ReadFile(source)
	cluster.Must(t, err)
	if n := strings.Count(string(text), correct); n != 1 {
		t.Fatalf("%s contains %q %d times, want once", file, correct, n)
	}
	return cluster.BuildWithOverlay(t, map[string]string{source: strings.Replace(string(text), correct, wrong, 1)})
}

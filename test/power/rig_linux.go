package power

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/contents"
	"github.com/protocol7/snakes/test/volume"
)

const (
	// volumeBytes is the size of the node's disk.
	volumeBytes = 192 << 20
	// startDeadline is how long a node may take to be ready.
	startDeadline = 20 * time.Second
	// keys are few enough that most writes find something to replace.
	keys = 400
	// loadTime is how long users work at most before the power is cut.
	loadTime = 400 * time.Millisecond
	// afterwards users go on for a moment with a node that has lost its disk.
	afterwards = 3 * time.Millisecond
)

// rig is a node with its data on a file system that can lose its power.
type rig struct {
	volume  *volume.Volume
	mirror  *mirror // through which the node sees the volume; nil: it sees it as it is
	watch   *watch
	node    *cluster.Node
	history *history.History // since the node was last found to be in order
	lies    func(step) bool  // syncs that the node believes in and that are not done; nil: none
	nodeID  string           // empty as long as it may be drawn again

	writes int // acknowledged in all rounds
	cuts   int
	lied   int            // syncs that were not done
	syncs  map[string]int // seen in all rounds, by kind
}

// sight is how a node has its file system.
type sight struct {
	options  string // of the mount
	mirrored bool   // a FUSE server is between the two
}

// newRig makes a rig with a node that has directory data of a file system. It ends with the test.
func newRig(t testing.TB, d sight, data string) *rig {
	t.Helper()
	v := volume.New(t, volume.Kind{Type: "ext4", Mount: d.options}, volumeBytes)
	r := &rig{volume: v, history: history.New(), syncs: map[string]int{}}
	root := v.Dir
	if d.mirrored {
		r.mirror = newMirror(t, v.Dir)
		root = r.mirror.at
	}
	data = filepath.Join(root, data)
	var err error
	if r.watch, err = newWatch(t.TempDir(), data); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // after the node's end, before the file system's
		if err := r.watch.closeWatch(); err != nil {
			t.Errorf("watch the syncs of the node: %v", err)
		}
	})
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.New(t, cluster.Options{
		Nodes: 1, Binary: self,
		Env: []string{programVariable + "=" + cluster.Binary(t), socketVariable + "=" + r.watch.socketPath()},
	})
	r.node = c.Node(0)
	r.node.Data = data
	return r
}

// plan is what a round does, drawn from a seed.
type plan struct {
	seed       uint64
	users      int
	checkpoint int // MiB of journal
	anew       bool
	cut        moment
	kill       bool     // the node is killed and started once more before the power is cut
	orderly    bool     // with kill: it is asked to end instead, and has the time that it takes
	leave      bool     // the node is asked to end, and the power is cut while it does
	starting   []moment // of cuts while it starts again
}

// moment says when the power is cut: when a node is about to do a sync of some kind for the nth
// time, and a while after that, or after a time without any.
type moment struct {
	kind  string // a pattern of path.Match for a step; empty: only time counts
	nth   int
	delay time.Duration
	limit time.Duration
}

// String implements fmt.Stringer.
func (m moment) String() string {
	if m.kind == "" {
		return fmt.Sprintf("after %v", m.limit.Round(100*time.Microsecond))
	}
	return fmt.Sprintf("%v after %d × %s", m.delay.Round(10*time.Microsecond), m.nth, m.kind)
}

// kinds are the syncs of a node that is written to.
var kinds = []string{
	"sync journal/0*", "sync journal/spare*", "syncdir journal", "syncall keys", "sync index-?",
}

// anySync stands for all kinds.
const anySync = "any sync"

// kindsOfStart are those of a node that starts.
var kindsOfStart = []string{
	anySync, anySync, anySync, "syncdir .", "syncdir state", "syncdir journal", "sync journal/0*", "sync tmp/*-state",
}

func drawPlan(seed uint64) plan {
	random := rand.New(rand.NewPCG(seed, 0))
	upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
	p := plan{
		seed: seed, users: 1 + random.IntN(24), checkpoint: 1 << random.IntN(4),
		anew: random.IntN(12) == 0, kill: random.IntN(4) == 0,
	}
	p.leave = !p.kill && random.IntN(8) == 0
	p.cut = moment{limit: upTo(loadTime)}
	if random.IntN(3) > 0 {
		p.cut = moment{kind: kinds[random.IntN(len(kinds))], nth: 1 + random.IntN(4), limit: loadTime}
		if p.cut.kind == kinds[0] {
			p.cut.nth = 1 + random.IntN(100)
		}
		if random.IntN(2) > 0 {
			p.cut.delay = upTo(2 * time.Millisecond)
		}
	}
	for random.IntN(3) == 0 {
		m := moment{limit: upTo(150 * time.Millisecond)}
		if random.IntN(3) > 0 {
			m = moment{kind: kindsOfStart[random.IntN(len(kindsOfStart))], nth: 1 + random.IntN(6), limit: 300 * time.Millisecond}
		}
		p.starting = append(p.starting, m)
	}
	p.orderly = p.kill && random.IntN(2) == 0
	return p
}

// String implements fmt.Stringer.
func (p plan) String() string {
	what := fmt.Sprintf("seed %d: %d users, checkpoints every %d MiB, power cut %v", p.seed, p.users, p.checkpoint, p.cut)
	if p.anew {
		what += ", on an empty directory"
	}
	if p.kill && !p.orderly {
		what += ", killed and started before"
	}
	if p.orderly {
		what += ", restarted before"
	}
	if p.leave {
		what += " of SIGTERM"
	}
	for _, m := range p.starting {
		what += fmt.Sprintf(", and while starting %v", m)
	}
	return what
}

// runRound has users work until the power is cut, starts the node again, possibly with more cuts,
// and returns an error unless it has all that it should. The node runs, or not yet.
func (r *rig) runRound(p plan) error {
	if p.anew {
		if err := r.removeData(); err != nil {
			return fmt.Errorf("%w: %w", errRig, err)
		}
		if err := r.startNode(p, p.starting); err != nil {
			return err
		}
	} else if !r.node.Running() {
		if err := r.startNode(p, nil); err != nil {
			return err
		}
	}
	if err := r.runUsers(p); err != nil {
		return err
	}
	if p.kill { // whatever it tells then must be durable, though the process that wrote it had no time to see to that
		if err := r.startNode(p, nil); err != nil {
			return err
		}
		err := r.cutAt(moment{limit: p.cut.delay})
		r.node.End()
		if err != nil {
			return err
		}
	}
	if err := r.restorePower(); err != nil {
		return fmt.Errorf("%w: %w", errRig, err)
	}
	return r.startNode(p, p.starting)
}

// errRig marks a failure of the volume, which says nothing about the node.
var errRig = errors.New("the test rig failed")

// restorePower brings the power back.
func (r *rig) restorePower() error {
	if r.mirror == nil {
		return r.volume.Restore()
	}
	if err := r.mirror.stopServer(); err != nil {
		return err
	}
	if err := r.volume.Restore(); err != nil {
		return err
	}
	return r.mirror.startServer()
}

// removeData removes the data, durably.
func (r *rig) removeData() error {
	if r.node.Running() {
		r.node.End()
	}
	r.history = history.New()
	r.nodeID = ""
	return errors.Join(os.RemoveAll(r.node.Data), r.volume.Sync())
}

// runUsers has users work until the power is cut at p's moment, and kills the node.
func (r *rig) runUsers(p plan) error {
	users := &history.Clients{
		History: r.history, Nodes: []history.Endpoint{contents.EndpointOf(r.node)}, Plain: "d", Mixed: "d", Each: p.users, Broad: keys, Seed: p.seed,
		Rest: func(_ *rand.Rand, o history.Operation) time.Duration {
			if o.Status == 0 {
				return time.Millisecond // the node has ended
			}
			return 0
		},
	}
	users.Start()
	if p.leave {
		time.Sleep(p.cut.limit / 2)
		r.node.Terminate()
	}
	var err error
	if p.kill {
		time.Sleep(p.cut.limit)
		if p.orderly {
			r.node.Terminate()
			r.node.AwaitExit(startDeadline)
		}
	} else {
		err = r.cutAt(p.cut)
		time.Sleep(afterwards)
	}
	r.node.End()
	users.Stop()
	writes, late := judgeHistory(r.history, r.volume.Outage())
	r.writes += writes
	return errors.Join(err, late)
}

// judgeHistory returns how many writes were acknowledged, and an error if one was that was sent
// when the power was off. What the node said once the power began to be cut counts as not said
// from then on, see volume.Volume.Cut.
func judgeHistory(h *history.History, power volume.Outage) (writes int, err error) {
	for _, o := range h.Operations {
		if o.Kind == history.Get || o.Outcome != history.Done {
			continue
		}
		writes++
		if !power.Off.IsZero() && o.Start > h.At(power.Off) {
			err = errors.Join(err, fmt.Errorf("%v: acknowledged, and sent %v after the power was off", o, o.Start-h.At(power.Off)))
		}
	}
	if !power.Began.IsZero() {
		h.Doubt([]int{0}, history.Period{From: h.At(power.Began), To: math.MaxInt64})
	}
	return writes, err
}

// cutAt returns when the power is off.
func (r *rig) cutAt(m moment) error {
	reached := make(chan struct{})
	count := 0
	var cut error
	err := r.watch.setListener(func(s step) bool {
		if m.matches(s) {
			if count++; count == m.nth {
				if m.delay == 0 {
					cut = r.volume.Cut() // before the sync is done
				}
				close(reached)
			}
		}
		return r.recordSync(s)
	})
	select {
	case <-reached:
		time.Sleep(m.delay)
	case <-time.After(m.limit):
	}
	err = errors.Join(err, r.volume.Cut(), r.watch.setListener(r.recordSync), cut)
	r.cuts++
	return err
}

func (m moment) matches(s step) bool {
	ok, _ := path.Match(m.kind, s.String())
	return ok || m.kind == anySync
}

// recordSync counts a sync of the node and reports whether it only pretends to be done.
func (r *rig) recordSync(s step) (lie bool) {
	r.syncs[digits.ReplaceAllString(s.String(), "N")]++
	if r.lies == nil || !r.lies(s) {
		return false
	}
	r.lied++
	return true
}

// stopCounting ends the counting of syncs and returns how many of each kind there were, and how
// many of them were not done.
func (r *rig) stopCounting() (kinds map[string]int, lied int) {
	_ = r.watch.setListener(nil) // its error is told again when the watch is closed
	return r.syncs, r.lied
}

var digits = regexp.MustCompile(`\d[0-9a-f]*|[ab]$`)

// startNode starts the node, cuts the power at each of the moments and starts it again, and
// returns an error unless it is ready then and has all that it should.
func (r *rig) startNode(p plan, cuts []moment) error {
	r.node.Args = []string{"--checkpoint-size", fmt.Sprintf("%dMiB", p.checkpoint)}
	for _, m := range cuts {
		r.node.Launch()
		err := r.cutAt(m)
		r.node.End()
		if err = errors.Join(err, r.restorePower()); err != nil {
			return err
		}
	}
	if err := r.watch.setListener(r.recordSync); err != nil {
		return err
	}
	logged := len(r.node.Log())
	r.node.Launch()
	if err := r.checkNode(); err != nil {
		return err
	}
	for line := range strings.Lines(r.node.Log()[logged:]) {
		if strings.Contains(line, "[ERROR]") {
			return fmt.Errorf("the node logged after its start: %s", strings.TrimSpace(line))
		}
	}
	return nil
}

// checkNode waits until the node is ready and returns an error unless it has its old id and all
// that it should. What it has is all that is known from then on.
func (r *rig) checkNode() error {
	for began := time.Now(); r.node.Do(http.MethodGet, "/-/ready", "").Status != http.StatusOK; time.Sleep(2 * time.Millisecond) {
		if !r.node.Running() {
			return fmt.Errorf("the node ended with exit code %d", r.node.AwaitExit(time.Second))
		}
		if time.Since(began) > startDeadline {
			return fmt.Errorf("the node is not ready after %v", startDeadline)
		}
	}
	if err := r.checkIdentity(); err != nil {
		return err
	}
	node := []history.Endpoint{contents.EndpointOf(r.node)}
	defer node[0].HTTP.CloseIdleConnections()
	has, err := contents.Scan(node)
	if err != nil {
		return err
	}
	if has, err = contents.Values(node, has, ""); err != nil {
		return err
	}
	if wrong := history.Check(r.history.Operations, history.Circumstances{Alone: true, Final: has}); len(wrong) > 0 {
		return errors.New(history.Summary(wrong))
	}
	r.history.GoOn(has)
	return nil
}

// checkIdentity returns an error if the node is another one than before.
func (r *rig) checkIdentity() error {
	m, err := r.node.Members()
	if err != nil {
		return err
	}
	me, _ := m.Me()
	if r.nodeID != "" && me.ID != r.nodeID || len(m.Members) != 1 {
		return fmt.Errorf("the node is %s among %d members, want %s alone", me.ID, len(m.Members), r.nodeID)
	}
	r.nodeID = me.ID
	return nil
}

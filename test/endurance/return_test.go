//go:build system && linux

package endurance

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// fillWithValues stores values that take the given share of a node's disk, in both kinds of database.
func (b *testbed) fillWithValues(node int, percent uint64) {
	space, err := disk.SpaceAt(b.volumes[node].Dir)
	cluster.Must(b.t, err)
	value := strings.Repeat("v", 500_000)
	connections := []*connection{b.connect(0, "5"), b.connect(0, "21")}
	for i := range space.Size * percent / 100 / uint64(len(value)) {
		b.Await(patience, "the cluster accepts values", func() error {
			_, err := connections[i%2].do("SET", fmt.Sprint("bulk", i), value)
			return err
		})
	}
}

// The member is killed at each step of its second return.
func TestThreeVacanciesKeepDiskUseLevelAndLoseNoValue(t *testing.T) {
	binary := build(t)
	for _, percent := range []uint64{15, 60} {
		t.Run(fmt.Sprint(percent, " percent"), func(t *testing.T) {
			t.Parallel()
			w := &workload{testbed: startTestbed(t, binary, row{heal: emptyDisk, node: lastMember})}
			w.fillWithValues(lastMember, percent)
			n := w.Node(lastMember)
			live := w.countFiles("keys/*/*bulk*", 0)
			for round := range 3 {
				key := fmt.Sprint("only", round)
				w.vacateWithValue(key)
				if round == 1 {
					w.killAtEachStep()
				}
				n.Launch()
				w.awaitHealthy()
				w.awaitConflict(key)
				live = max(live, w.countFiles("keys/*/*bulk*", 0))
				w.Await(patience, "at most one copy is archived, and a whole one if it fits", func() error {
					archived := w.countFiles("aside/*/keys/*/*bulk*", lastMember)
					if archived > live && round != 1 || archived < live && percent < 20 { // round 1 may add a partial copy
						return fmt.Errorf("%d of %d values are archived", archived, live)
					}
					return nil
				})
				t.Logf("return %d: %s", round+1, run(t, "df", "--output=pcent", n.Data))
			}
		})
	}
}

func (w *workload) countFiles(pattern string, node int) int {
	files, err := filepath.Glob(filepath.Join(w.Node(node).Data, pattern))
	cluster.Must(w.t, err)
	return len(files)
}

// vacateWithValue stores a key only on the last member, kills it, and deletes keys until its seat is vacated.
func (w *workload) vacateWithValue(key string) {
	w.Await(patience, "the member has all values", func() error {
		if w.countFiles("keys/*/*bulk*", lastMember) != w.countFiles("keys/*/*bulk*", 0) {
			return errors.New("it has other files than n0")
		}
		return nil
	})
	w.Cut([]int{lastMember}, []int{0, 1, replica})
	w.Await(patience, "the isolated member stores a value", func() error {
		_, err := w.clients[lastMember].Put(w.t.Context(), key, client.Value{Data: []byte(key)}, client.One)
		return err
	})
	w.Node(lastMember).Kill()
	c := w.connect(0, cartDB)
	w.Await(patience, "the member is vacated", func() error {
		keys, _ := w.create(c, 100) // fails while tombstones fill the index
		_, _ = c.do(append([]string{"DEL"}, keys...)...)
		view, err := w.members(0)
		if !slices.ContainsFunc(view.Members, func(m client.Member) bool { return m.Vacant }) {
			return errors.Join(err, errors.New("there is no vacancy"))
		}
		return nil
	})
	w.Heal()
}

// killAtEachStep starts the last member repeatedly, and kills it one step of its return later each time.
func (w *workload) killAtEachStep() {
	n := w.Node(lastMember)
	start := len(n.Log())
	logs := func(text string) func() bool {
		return func() bool { return strings.Contains(n.Log()[start:], text) }
	}
	const archived, settled = "aside/*/keys/*/*bulk*", "aside/*/settled"
	values := w.countFiles("keys/*/*bulk*", lastMember)
	withBoth := values + w.countFiles(archived, lastMember)
	merged := w.countFiles(settled, lastMember)
	archives := w.countFiles("aside/*", lastMember)
	for i, isReached := range []func() bool{
		logs("archiving its data"),
		func() bool { return w.countFiles("aside/*", lastMember) > archives },
		logs("joined a cluster"),
		func() bool { return w.countFiles(archived, lastMember) < withBoth },
		func() bool { return w.countFiles("keys/*/*bulk*", lastMember) > values*2/3 },
		logs("node has caught up"),
		func() bool { return w.countFiles(settled, lastMember) > merged },
	} {
		n.Launch()
		for deadline := time.Now().Add(patience); !isReached(); time.Sleep(5 * time.Millisecond) {
			if time.Now().After(deadline) {
				w.t.Fatalf("the member has not reached step %d of its return", i)
			}
		}
		n.Kill()
	}
}

func (w *workload) awaitConflict(key string) {
	n := w.Node(0)
	w.Await(patience, key+" is kept as a conflict", func() error {
		output, err := n.Exec(w.binary, "conflicts",
			"--server", "https://"+n.Addr(), "--cacert", w.certificate, "--token-file", w.adminFile)
		if !strings.Contains(output, key) {
			return fmt.Errorf("got %q, %v", output, err)
		}
		return nil
	})
}

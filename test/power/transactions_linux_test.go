//go:build system

package power

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
	"github.com/protocol7/snakes/test/support/histories"
)

func TestAPowerCutTearsNoTransaction(t *testing.T) {
	r := newRig(t, late, "data")
	cluster.Must(t, r.startNode(plan{checkpoint: 1}, nil))
	e := contents.CreateDatabase(t, r.node, 9)
	load := &history.Transactions{
		Nodes: []history.Endpoint{e, e, e}, Pause: 5 * time.Millisecond,
		IsUnreliable: func() bool { return !r.volume.Outage().Began.IsZero() }, // see volume.Volume.Cut
	}
	r.checkData = func() error {
		e.Redis.Close() // the connections to the previous process
		wrong, err := load.Check(e)
		if len(wrong) > 0 {
			return fmt.Errorf("%w: %s", errDataLoss, histories.Summary(wrong))
		}
		return err
	}
	for i := range max(1, *rounds/10) {
		p := drawPlan(*seed + uint64(i))
		p.checkpoint = 1
		load.Seed = p.seed
		target := load.Succeeded() + 30
		load.Start()
		cluster.Await(t, time.Minute, "transactions succeed", func() error {
			if n := load.Succeeded(); n < target {
				return fmt.Errorf("%d of %d have succeeded", n, target)
			}
			return nil
		})
		err := r.cutAt(p.cut)
		r.node.KillIfRunning()
		load.Stop()
		cluster.Must(t, errors.Join(err, r.restorePower()))
		if err := r.startNode(p, p.starting); err != nil {
			t.Fatalf("round %d of -seed %d: %v: %v", i+1, *seed, p, err)
		}
	}
	t.Logf("%d transactions and %d cuts", load.Succeeded(), r.cuts)
}

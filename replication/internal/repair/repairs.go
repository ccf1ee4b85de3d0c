package repair

import (
	"context"
	"sync"

	"github.com/protocol7/snakes/replication/internal/coordinator"
	"github.com/protocol7/snakes/replication/internal/replica"
)

// config is that of the node, with what the lower layers have made of it.
type config struct {
	replica.Config
	Replica     *replica.Replica
	Coordinator *coordinator.Coordinator
}

// Repairs keeps this node's data equal to that of the others, in the background.
type Repairs struct {
	Monitor   *Monitor
	Syncer    *Syncer
	Collector *Collector
	expirer   expirer
}

// New returns Repairs that do nothing before Run.
func New(node replica.Config, replica *replica.Replica, coordinator *coordinator.Coordinator) *Repairs {
	cfg := config{node, replica, coordinator}
	m := newMonitor(cfg)
	c := &Collector{cfg: cfg}
	c.last.Store(new(survey))
	return &Repairs{Monitor: m, Syncer: newSyncer(cfg, m), Collector: c, expirer: expirer{cfg}}
}

// Run repairs until ctx ends, and returns when all that it started has ended. It is called once.
func (r *Repairs) Run(ctx context.Context) {
	var running sync.WaitGroup
	for _, run := range []func(context.Context){r.Monitor.Run, r.Syncer.run, r.Collector.Run, r.expirer.run, r.expirer.limitConflicts} {
		running.Go(func() { run(ctx) })
	}
	running.Wait()
}

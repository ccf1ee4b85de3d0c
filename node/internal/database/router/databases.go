package router

import (
	"context"
	"sync"

	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/store"
)

// Config has the configuration of each layer.
type Config struct {
	Store  store.Config
	Engine engine.Config
	Admin  admin.Config
}

// Databases is this node's access to all databases. It is safe for concurrent use. The zero value
// has no databases, and supports only the methods whose receiver may be nil or zero.
type Databases struct {
	Store     *store.Store
	Engine    *engine.Engine
	Catalogue *admin.Catalogue
	Recovery  *admin.Recovery
}

// New returns the databases of a node. The caller must call Catalogue.LoadPristine, Run and Engine.Close.
func New(cfg Config) Databases {
	s := store.New(cfg.Store)
	e := engine.New(s, cfg.Engine)
	catalogue, recovery := admin.New(s, e, cfg.Admin)
	return Databases{Store: s, Engine: e, Catalogue: catalogue, Recovery: recovery}
}

// Run maintains the databases until ctx is done. It writes nothing while they are idle.
func (d Databases) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { d.Catalogue.Run(ctx) })
	d.Engine.Run(ctx, d.Catalogue)
}

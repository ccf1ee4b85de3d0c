package engine_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

func TestRequestsOnAllDatabasesVisitThemConcurrently(t *testing.T) {
	const databases, latency = 64, 10 * time.Millisecond
	for name, request := range map[string]func(context.Context, *process) (count int, _ error){
		"database list": func(ctx context.Context, p *process) (int, error) {
			all, err := p.databases.Catalogue.List(ctx)
			return len(all), err
		},
		"listing": func(ctx context.Context, p *process) (int, error) {
			page, _, err := p.router.List(ctx, replication.Span{Limit: replication.MaxSpan}, replication.LevelQuorum)
			return len(page.Keys), err
		},
		"flush": func(ctx context.Context, p *process) (int, error) { return p.databases.Catalogue.Flush(ctx, "") },
		"delete by prefix": func(ctx context.Context, p *process) (int, error) {
			done, _, err := p.router.DeletePrefix(ctx, replication.PrefixDeletion{})
			return done.Keys, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
				p := w.all()[0]
				for number := range databases {
					clients.Go(func() {
						_, err := p.databases.Catalogue.Create(t.Context(), number+1, head.Settings{})
						wantError(t, err, nil)
						wantError(t, p.databases.Engine.Do(t.Context(), number+1, func(tx *engine.Tx) error {
							tx.Put(head.Prefix(number+1)+"key", text("value"))
							return nil
						}), nil)
					})
				}
				clients.Wait()
				w.latency.Store(int64(latency))
				began := time.Now() // on the fake clock
				count, err := request(t.Context(), p)
				if trips := time.Since(began) / (2 * latency); err != nil || count != databases || trips > databases*3/4 {
					t.Errorf("got %d and the error %v after %d round trips, want %d", count, err, trips, databases)
				}
			})
		})
	}
}

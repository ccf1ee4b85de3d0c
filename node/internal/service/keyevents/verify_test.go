package keyevents

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

var someVersion = version.Version{Wall: 1}

var writeBack = version.Version{Timestamp: version.WriteBackAt(2, 0)}

// enabled is a cluster in which all events are enabled.
type enabled struct{ *replication.Node }

func (enabled) Get(context.Context, string, replication.Level) (replication.Record, replication.Receipt, error) {
	return replication.Record{Version: someVersion, Value: []byte(`{"":{"":"KA"}}`)}, replication.Receipt{}, nil
}

// rig is a running Notifier with a subscriber of the key k, and one of an ordinary channel.
type rig struct {
	*Notifier
	isBehind atomic.Bool
}

func newRig(t *testing.T) *rig {
	hub := pubsub.New(pubsub.Config{
		Self: "a", View: func() *pubsub.View { return &pubsub.View{Rosters: [][]string{{"a"}}} },
		Memory: 1 << 30, Log: hclog.NewNullLogger(),
	})
	t.Cleanup(hub.Close)
	for _, channel := range []string{"__keyspace@0__:k", "news"} {
		s, err := hub.NewSubscriber("", func(error) {})
		if err == nil {
			err = s.Subscribe(pubsub.Channel, channel)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r := &rig{Notifier: New(Config{Hub: hub, Store: new(storetest.Memory), Coordinator: enabled{}})}
	go r.Run(t.Context(), func(ctx context.Context) error {
		if r.isBehind.Load() {
			<-ctx.Done()
		}
		return ctx.Err()
	})
	return r
}

func (r *rig) want(t *testing.T, delivered, disconnected uint64) {
	t.Helper()
	stats := r.cfg.Hub.Stats()
	if stats.Delivered != delivered || stats.Disconnects[pubsub.Behind] != disconnected {
		t.Errorf("got %+v, want %d events and %d disconnects", stats, delivered, disconnected)
	}
}

func TestAnUnconfirmedExpiryWaitsForACheck(t *testing.T) {
	for name, test := range map[string]struct {
		then                    func(*rig)
		delivered, disconnected uint64
	}{
		"the check succeeds": {func(*rig) {}, 2, 0},
		"the check fails":    {func(r *rig) { r.isBehind.Store(true) }, 0, 1},
		"a write is missed":  {(*rig).Missed, 0, 1},
		"too many events":    {func(r *rig) { r.deliver("", "c", strings.Repeat("x", maxHeldBytes), false) }, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				if err := r.Refresh(t.Context()); err != nil {
					t.Fatal(err)
				}
				r.Observe(replication.Transition{
					Before: replication.Meta{Version: someVersion, Ends: 1}, After: replication.Record{Key: "0/k", Version: writeBack},
					HadExpired: true, IsUnconfirmed: true,
				})
				r.want(t, 0, 0)
				test.then(r)
				time.Sleep(5 * time.Second)
				r.want(t, test.delivered, test.disconnected)
			})
		})
	}
}

func TestOnlyTheKeysOfDatabasesCauseEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		if err := r.Refresh(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"k", "0/k"} {
			r.Observe(replication.Transition{After: replication.Record{Key: key, Version: someVersion}})
		}
		r.want(t, 0, 0)
		r.Observe(replication.Transition{After: replication.Record{Key: "0/k", Version: writeBack}})
		r.want(t, 1, 0)
	})
}

// The node has not even stored the setting.
func TestANodeThatLagsDisconnectsOnlySubscribersOfEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		time.Sleep(time.Minute + time.Millisecond)
		r.want(t, 0, 0)
		r.isBehind.Store(true)
		time.Sleep(5 * time.Second)
		r.want(t, 0, 1)
	})
}

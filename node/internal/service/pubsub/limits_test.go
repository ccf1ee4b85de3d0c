package pubsub

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

func (w *world) newSubscriber(scope string) *Subscriber {
	s, err := w.hub("a").NewSubscriber(scope, func(error) {})
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

func TestBacklogIsSharedAndTheLargestIsShed(t *testing.T) {
	simulate(t, "a", func(w *world) {
		h := w.hub("a")
		idle := []*listener{w.listen("a"), w.listen("a")}
		reading := w.listen("a")
		behind := w.newSubscriber("other/")
		_ = behind.Subscribe(Channel, "c")
		h.DeliverLocal(Message{Scope: "other/", Channel: "c"})
		for i := 0; h.Stats().Disconnects[Slow] == 0; i++ {
			if stats := h.Stats(); stats.BacklogBytes > h.cfg.Memory || stats.BacklogBytes > int64(i+1)*1300 {
				w.t.Fatalf("%d messages use %d bytes", i, stats.BacklogBytes)
			}
			h.DeliverLocal(Message{Channel: "c", Payload: make([]byte, 1000)})
			if err := reading.Receive(func(Delivery) error { return nil }); err != nil {
				w.t.Fatal(err)
			}
		}
		w.want(idle[0], "", Slow)
		w.want(idle[1], "", Slow)
		if !behind.Has(Channel, "c") {
			w.t.Error("a subscriber with a small backlog was closed")
		}
		behind.Close()
		reading.Close()
		if s := h.Stats(); s.BacklogBytes != 0 || s.SubscriptionBytes != 0 || s.Subscribers != 0 || len(h.scopes) != 0 {
			w.t.Errorf("memory remains: %+v", s)
		}
	})
}

func TestOneScopeCannotUseAllMemoryForSubscriptions(t *testing.T) {
	simulate(t, "a", func(w *world) {
		for _, scope := range []string{"1/", "2/", "3/"} {
			s := w.newSubscriber(scope)
			var err error
			for i := 0; err == nil; i++ {
				err = s.Subscribe(Channel, fmt.Sprint(i))
			}
			if count := s.Counts()[Channel]; !errors.Is(err, errkind.ErrQuota) || count < 500 {
				w.t.Errorf("scope %s: got %v after %d subscriptions", scope, err, count)
			}
		}
	})
}

func TestABatchHasOnlyTheKindsOfMessages(t *testing.T) {
	for kind := range Pattern + 2 {
		_, err := decodeBatch((&batch{origin: 1, first: 1, messages: []Message{{Kind: kind}}}).encode())
		if isValid := kind == Channel || kind == Shard; isValid != (err == nil) {
			t.Errorf("kind %d: got %v, want valid %t", kind, err, isValid)
		}
	}
}

func TestABatchLimitsScopesAndChannels(t *testing.T) {
	for _, length := range []int{MaxChannel, MaxChannel + 1} {
		name := strings.Repeat("x", length)
		for _, m := range []Message{{Scope: name}, {Channel: name}} {
			_, err := decodeBatch((&batch{origin: 1, first: 1, messages: []Message{m}}).encode())
			if isValid := length <= MaxChannel; isValid != (err == nil) {
				t.Errorf("a name of %d bytes: got %v, want valid %t", length, err, isValid)
			}
		}
	}
}

func FuzzDecodeBatch(f *testing.F) {
	f.Add((&batch{origin: 1, first: 2, messages: []Message{{Shard, "1/", "c", []byte("x")}, {}}}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := decodeBatch(data)
		if err != nil {
			return
		}
		if again, err := decodeBatch(b.encode()); err != nil || !reflect.DeepEqual(again, b) {
			t.Errorf("got %+v and %v, want %+v", again, err, b)
		}
	})
}

func TestSubscriptionFailsIfBeforeLeaseDoes(t *testing.T) {
	simulate(t, "a", func(w *world) {
		h := w.hub("a")
		h.cfg.BeforeLease = func(context.Context) error { return errors.New("no majority") }
		if _, err := h.NewSubscriber("", func(error) {}); !errors.Is(err, errkind.ErrNoQuorum) {
			w.t.Errorf("got %v", err)
		}
		h.cfg.BeforeLease = func(context.Context) error { return nil }
		w.newSubscriber("").Close()
	})
}

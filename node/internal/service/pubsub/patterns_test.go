package pubsub

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	_ "github.com/protocol7/snakes/test/support/seed"
)

// compile implements Config.Compile. It charges the steps of the worst case.
func compile(pattern string) MatchFunc {
	return func(channel string, budget *int64) bool {
		*budget -= int64(len(pattern) * len(channel))
		matches, _ := path.Match(pattern, channel)
		return matches
	}
}

func TestIndexFindsExactlyTheMatchingPatterns(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := New(Config{Compile: compile})
		topics := make(map[string]*topic)
		for _, pattern := range rapid.SliceOfN(rapid.StringMatching(`[ab*?]{0,3}`), 1, 50).Draw(t, "toggled") {
			if existing := topics[pattern]; existing != nil {
				h.scopes[""].removeTopic(existing)
				delete(topics, pattern)
			} else {
				topics[pattern] = h.addTopic("", Pattern, pattern)
			}
			channel := rapid.StringMatching(`[ab]{0,4}`).Draw(t, "channel")
			var got []string
			h.matchTopics(&Message{Channel: channel}, func(found *topic) { got = append(got, found.name) })
			slices.Sort(got)
			want := slices.DeleteFunc(slices.Sorted(maps.Keys(topics)), func(pattern string) bool {
				matches, _ := path.Match(pattern, channel)
				return !matches
			})
			if !slices.Equal(got, want) {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
	})
}

// subscribeAll returns a subscriber of count patterns, which are format with each number.
func (w *world) subscribeAll(scope, format string, count int) *Subscriber {
	s := w.newSubscriber(scope)
	for i := range count {
		if err := s.Subscribe(Pattern, fmt.Sprintf(format, i)); err != nil {
			w.t.Fatal(err)
		}
	}
	return s
}

func TestCostlyPatternsDisconnectInsteadOfMissingMessages(t *testing.T) {
	simulate(t, "a", func(w *world) {
		// Each message costs these patterns about a quarter of the budget.
		costlyFormat := "*" + strings.Repeat("x", 500) + "%d"
		costly := w.subscribeAll("1/", costlyFormat, 2)
		neighbour := w.subscribeAll("2/", costlyFormat, 2)
		indexed := w.subscribeAll("1/", "user.%d.*", 500)
		channel := "user.7." + strings.Repeat("x", 2000)
		send := func(scope string, count int) {
			for range count {
				w.hub("a").DeliverLocal(Message{Scope: scope, Channel: channel})
			}
		}
		want := func(name string, s *Subscriber, want error) {
			if err := s.Receive(func(Delivery) error { return nil }); err != want {
				w.t.Errorf("%s: got %v, want %v", name, err, want)
			}
		}
		for range 10 {
			send("1/", 3)
			time.Sleep(refillTime)
		}
		want("at a low rate", costly, nil)

		send("1/", 10)
		want("at a high rate", costly, Slow)
		want("patterns with a prefix", indexed, nil)
		send("2/", 3)
		want("another scope", neighbour, nil)

		indexed.Close()
		again := w.subscribeAll("1/", costlyFormat, 2)
		send("1/", 1)
		want("after reconnecting", again, Slow)
	})
}

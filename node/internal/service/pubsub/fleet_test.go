package pubsub

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func (w *world) addReplicas(ids string) {
	for id := range strings.FieldsSeq(ids) {
		w.restart(id)
		w.change(func() { w.replicas = append(w.replicas, id) })
	}
}

// setRoster starts the new members, and makes the former ones unreachable.
func (w *world) setRoster(ids string) {
	roster := strings.Fields(ids)
	w.change(func() { w.isNew = true })
	for _, id := range roster {
		if w.hub(id) == nil {
			w.restart(id)
		}
	}
	w.change(func() {
		w.isNew = false
		w.roster = roster
	})
	w.setFate(func(_, to string, _ bool) fate { return fate{isLost: !slices.Contains(roster, to)} })
}

func TestSubscribersStayWhileMembersJoinAndLeave(t *testing.T) {
	for _, test := range [][2]string{
		{"a", "a b"},
		{"a", "a b c"},
		{"a b", "a"},
		{"a b c", "a b"},
		{"a b c", "a b d"},
		{"a b c", "a b c d"},
		{"a b c", "a b c d e f g"},
		{"a b c d e", "a b c"},
	} {
		t.Run(test[0]+" to "+test[1], func(t *testing.T) {
			simulate(t, test[0], func(w *world) {
				l := w.listen("a")
				w.publish("a", "1", 1)
				w.setRoster(test[1])
				w.publish(w.roster[len(w.roster)-1], "2", 1)
				time.Sleep(time.Minute)
				w.want(l, "1 2", nil)
			})
		})
	}
}

func TestFormerMembersAreNeededOnlyBriefly(t *testing.T) {
	simulate(t, "a b c d e", func(w *world) {
		l := w.listen("a")
		for _, roster := range []string{"a b c", "a b", "a"} {
			w.setRoster(roster)
			time.Sleep(2 * publishTimeout)
		}
		w.want(l, "", nil)
	})
}

// The sets of nodes are bit masks. Node 0 is the one that runs the survey.
func TestCoveringWitnessesOverlapEveryMajorityBetweenTwoRosters(t *testing.T) {
	const all = 1<<5 - 1
	idsOf := func(set uint) (ids []string) {
		for i := range 5 {
			if set>>i&1 == 1 {
				ids = append(ids, fmt.Sprint(i))
			}
		}
		return ids
	}
	for before := uint(1); before <= all; before++ {
		for after := uint(1); after <= all; after++ {
			history := rosterHistory{{ids: idsOf(before)}, {ids: idsOf(after)}}
			for witnesses := uint(1); witnesses <= all; witnesses += 2 {
				want := true
				for between := uint(1); between <= all; between++ {
					isBetween := between&^(before|after) == 0 && before&after&^between == 0
					if isBetween && 2*bits.OnesCount(between&^witnesses) > bits.OnesCount(between) {
						want = false
					}
				}
				if got := history.isCoveredBy("0", idsOf(witnesses)); got != want {
					t.Fatalf("from %b to %b with witnesses %b: got %v, want %v", before, after, witnesses, got, want)
				}
			}
		}
	}
}

func TestIdleSubscriberCostsAtMostTenRequestsPerSecond(t *testing.T) {
	for _, size := range []int{3, 9, 25} {
		var ids []string
		for i := range size {
			ids = append(ids, fmt.Sprint("n", i))
		}
		simulate(t, strings.Join(ids, " "), func(w *world) {
			w.addReplicas("x y z")
			w.setFate(func(_, to string, _ bool) fate {
				if slices.Contains(w.replicas, to) {
					t.Errorf("a survey asked replica %s", to)
				}
				return fate{}
			})
			for _, id := range []string{"n0", "x"} {
				l := w.listen(id)
				w.change(func() { w.requests = 0 })
				time.Sleep(20 * time.Second)
				w.change(func() {
					if w.requests > 200 {
						t.Errorf("%d members: %s sent %d requests in 20 s", size, id, w.requests)
					}
				})
				w.want(l, "", nil)
				l.Close()
				time.Sleep(2 * lingerTime)
			}
		})
	}
}

func TestUnresponsiveReplicaDelaysNobody(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.addReplicas("x y")
		w.setFate(isolate("x"))
		started := time.Now()
		onMember, onReplica := w.listen("b"), w.listen("y")
		w.publish("a", "1", 1)
		synctest.Wait()
		w.publish("y", "2", 2)
		if took := time.Since(started); took != 0 {
			t.Errorf("took %v", took)
		}
		time.Sleep(time.Minute)
		w.want(onMember, "1 2", nil)
		w.want(onReplica, "1 2", nil)
	})
}

func TestReplicasAreNoQuorum(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.addReplicas("x y z")
		l := w.listen("x")
		w.setFate(func(_, to string, _ bool) fate { return fate{isLost: to == "b" || to == "c"} })
		if _, err := w.hub("y").Publish(Message{Channel: "other"}); err == nil {
			t.Error("a publication succeeded with one of three members")
		}
		time.Sleep(detection)
		w.want(l, "", Unverified)
	})
}

func TestReplicaThatMissesAMessageDisconnects(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.addReplicas("x y")
		l := w.listen("x")
		w.setFate(loseBatchesTo("x"))
		w.publish("y", "1", 0)
		time.Sleep(detection)
		w.want(l, "", Missed)
	})
}

// No survey asks a replica for the number of its last message.
func TestLateSubscriberFindsNoGapInTheMessagesOfAReplica(t *testing.T) {
	for _, idle := range []time.Duration{originIdleTime - time.Second, reportTime - time.Second, 2 * streamLifetime} {
		simulate(t, "a b c", func(w *world) {
			w.addReplicas("x")
			w.publish("x", "early", 0)
			w.addReplicas("y")
			time.Sleep(idle)
			own, late := w.listen("x"), w.listen("y")
			w.publish("x", "1", 1)
			time.Sleep(time.Minute)
			w.want(own, "1", nil)
			w.want(late, "1", nil)
		})
	}
}

func TestStoppingPublisherReachesDistantReplicas(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.addReplicas("x y")
		l := w.listen("x")
		delays := map[string]time.Duration{"x": 100 * time.Millisecond}
		w.setFate(func(_, to string, _ bool) fate { return fate{delay: delays[to]} })
		w.publish("y", "1", 0)
		w.hub("y").Flush(w.t.Context())
		w.hub("y").Close()
		time.Sleep(time.Minute)
		w.want(l, "1", nil)
	})
}

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/membership/roster"
)

// disk stores what a ledger saves. While broken is set, all saves fail.
type disk struct {
	saved  []byte
	broken error
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// open returns the ledger of node self with the content of d. changed may be nil.
func open(t *testing.T, self string, d *disk, changed func()) *roster.Ledger {
	t.Helper()
	l, err := roster.Open(roster.Config{Self: self, Saved: d.saved, Changed: changed, Save: func(b []byte) error {
		d.saved = b
		return d.broken
	}})
	must(t, err)
	return l
}

// joined returns the ledger of node self with r in force.
func joined(t *testing.T, self string, d *disk, r roster.Roster) *roster.Ledger {
	t.Helper()
	l := open(t, self, d, nil)
	must(t, l.Join(roster.Roster{}, r))
	return l
}

// founders returns the roster of nodes 1 to 3, and the one before node 3 was added.
func founders(t *testing.T) (base, before roster.Roster) {
	before = with(t, roster.New(id(1)), roster.Change{Add: id(2)})
	return with(t, before, roster.Change{Add: id(3)}), before
}

// prepare is a request for a promise from a node with base in force.
func prepare(base roster.Roster, round uint64, node string) roster.Message {
	return roster.Message{From: roster.Knowledge{Roster: base}, Base: base.Hash(), Ballot: roster.Ballot{Round: round, Node: node}}
}

func accept(base roster.Roster, round uint64, node string, next roster.Roster) roster.Message {
	m := prepare(base, round, node)
	m.Next = &next
	return m
}

var errNoConsent = errors.New("no consent")

func consent(l *roster.Ledger, m roster.Message) error {
	r, err := l.Answer(m)
	if err == nil && !r.OK {
		return errNoConsent
	}
	return err
}

func TestLedgerVotesOnlyAsPaxosAllows(t *testing.T) {
	base, before := founders(t)
	next := with(t, base, roster.Change{Add: id(4)})
	far := with(t, next, roster.Change{Add: id(5)})
	stranger := roster.Roster{Cluster: id(99), Added: next.Added}
	promised, agreed := prepare(base, 5, id(2)), accept(base, 5, id(2), next)
	no, bad, other := errNoConsent, roster.ErrBadChange, roster.ErrOtherCluster
	for name, c := range map[string]struct {
		self    string
		earlier *roster.Message // a message that it has answered before
		ask     roster.Message
		want    error
	}{
		"member promises":                     {id(1), nil, prepare(base, 1, id(2)), nil},
		"member accepts without a promise":    {id(1), nil, accept(base, 1, id(2), next), nil},
		"learner promises":                    {id(4), nil, prepare(base, 1, id(2)), no},
		"learner accepts":                     {id(4), nil, accept(base, 1, id(2), next), no},
		"promise for a higher round":          {id(1), &promised, prepare(base, 6, id(1)), nil},
		"promise for a lower round":           {id(1), &promised, prepare(base, 4, id(3)), no},
		"promise twice for one ballot":        {id(1), &promised, prepare(base, 5, id(2)), no},
		"promise for a ballot accepted under": {id(1), &agreed, prepare(base, 5, id(2)), no},
		"accept as promised":                  {id(1), &promised, accept(base, 5, id(2), next), nil},
		"accept against a promise":            {id(1), &promised, accept(base, 4, id(3), next), no},
		"promise on an old base":              {id(1), nil, prepare(before, 1, id(2)), no},
		"accept a step on an old base":        {id(1), nil, accept(before, 1, id(2), next), no},
		"accept two steps":                    {id(1), nil, accept(base, 1, id(2), far), bad},
		"accept a step to another cluster":    {id(1), nil, accept(base, 1, id(2), stranger), bad},
		"sender in another cluster":           {id(1), nil, prepare(stranger, 1, id(2)), other},
		"sender in no cluster":                {id(1), nil, prepare(roster.Roster{}, 1, id(2)), other},
	} {
		t.Run(name, func(t *testing.T) {
			var d disk
			l := joined(t, c.self, &d, base)
			if c.earlier != nil {
				must(t, consent(l, *c.earlier))
			}
			saved := string(d.saved)
			got, changed := consent(l, c.ask), string(d.saved) != saved
			if !errors.Is(got, c.want) || changed != (c.want == nil) {
				t.Errorf("got %v and durable state changed %v, want %v", got, changed, c.want)
			}
		})
	}
}

func TestLedgerRejectsAProposalThatIsNotOneStepAhead(t *testing.T) {
	base, before := founders(t)
	far := with(t, base, roster.Change{Add: id(4)}, roster.Change{Add: id(5)})
	for name, accepted := range map[string]roster.Roster{"two steps": far, "no step": base, "a step back": before} {
		l, m := joined(t, id(1), &disk{}, base), prepare(base, 1, id(2))
		m.From.Accepted = &accepted
		merged, answered := l.Merge(m.From), consent(l, m)
		if !errors.Is(merged, roster.ErrBadChange) || !errors.Is(answered, roster.ErrBadChange) || l.Pending() {
			t.Errorf("%s: got %v, %v and rosters %v, want ErrBadChange twice and one roster", name, merged, answered, l.Rosters())
		}
	}
}

func TestForcedRostersMergeByUnion(t *testing.T) {
	base, _ := founders(t)
	for _, c := range [][2]roster.Change{
		{{Remove: id(2)}, {Remove: id(3)}}, {{Add: id(4)}, {Add: id(5)}}, {{Add: id(4), Remove: id(3)}, {Remove: id(2)}},
	} {
		a, b := joined(t, id(1), &disk{}, base), joined(t, id(1), &disk{}, base)
		must(t, a.Enroll(base.Cluster, id(6)), a.Force(c[0]), b.Force(c[1]), a.Merge(b.Knowledge()), b.Merge(a.Knowledge()))
		if want := with(t, base, c[0], c[1]); !a.Roster().Equal(want) || !b.Roster().Equal(want) {
			t.Errorf("%+v: got %v and %v, want %v", c, a.Roster(), b.Roster(), want)
		}
		if got := a.Knowledge().Learners; !cmp.Equal(got, []string{id(6)}) {
			t.Errorf("%+v: learners %v, want the one enrolled before", c, got)
		}
	}
}

func TestProposerExceedsPromisesItHasObserved(t *testing.T) {
	_, base := founders(t)
	change := roster.Change{Add: id(3)}
	next := with(t, base, change)
	l, other := joined(t, id(1), &disk{}, base), joined(t, id(2), &disk{}, base)
	must(t, consent(l, prepare(base, 20, id(2))), consent(other, prepare(base, 40, id(2))))
	var got []roster.Message // to the only other member, so one at a time
	send := func(_ context.Context, _ string, m roster.Message) (roster.Reply, error) {
		got = append(got, roster.Message{Base: m.Base, Ballot: m.Ballot, Next: m.Next, Want: m.Want})
		return other.Answer(m)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	must(t, l.Change(ctx, sender(send), func(r roster.Roster) (roster.Change, bool) { return change, !r.Has(id(3)) }))
	first, second := roster.Ballot{Round: 21, Node: id(1)}, roster.Ballot{Round: 41, Node: id(1)}
	want := []roster.Message{
		{Base: base.Hash(), Ballot: first, Want: change},
		{Base: base.Hash(), Ballot: second, Want: change},
		{Base: base.Hash(), Ballot: second, Next: &next},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
}

// A ballot is unique only for one base. A member that gets a request about an older roster late may
// answer positively with the same number.
func TestPromiseForAnOlderRosterDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base, before := founders(t)
		next := with(t, base, roster.Change{Add: id(4)})
		for name, c := range map[string]struct {
			of   roster.Roster // the roster that the replies are about
			want error
		}{"older": {before, roster.ErrNoMajority}, "the one asked about": {base, nil}} {
			l := joined(t, id(1), &disk{}, base)
			send := func(_ context.Context, _ string, m roster.Message) (roster.Reply, error) {
				return roster.Reply{OK: true, From: roster.Knowledge{Roster: c.of}, Promised: m.Ballot}, nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			err := l.Change(ctx, sender(send), func(r roster.Roster) (roster.Change, bool) { return roster.Change{Add: id(4)}, !r.Has(id(4)) })
			cancel()
			if got := l.Roster().Equal(next); !errors.Is(err, c.want) || got != (c.want == nil) {
				t.Errorf("%s: got %v and changed %t, want %v", name, err, got, c.want)
			}
		}
	})
}

// A ballot that no other can exceed would prevent all changes for ever if it were promised.
func TestAbsurdBallotStopsNoChange(t *testing.T) {
	_, base := founders(t)
	for _, round := range []uint64{1<<64 - 1, 1 << 63, 1 << 62, 1 << 40} {
		l, other := joined(t, id(1), &disk{}, base), joined(t, id(2), &disk{}, base)
		for _, ledger := range []*roster.Ledger{l, other} {
			if _, err := ledger.Answer(prepare(base, round, id(2))); err == nil {
				t.Errorf("round %d: it is promised", round)
			}
		}
		lies := 3
		send := func(_ context.Context, _ string, m roster.Message) (roster.Reply, error) {
			if lies--; lies >= 0 {
				return roster.Reply{From: other.Knowledge(), Promised: roster.Ballot{Round: round, Node: id(2)}}, nil
			}
			return other.Answer(m)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		err := l.Change(ctx, sender(send), func(r roster.Roster) (roster.Change, bool) { return roster.Change{Add: id(3)}, !r.Has(id(3)) })
		cancel()
		if err != nil || !l.Roster().Has(id(3)) {
			t.Errorf("round %d: got %v and %v, want the change", round, err, l.Roster())
		}
	}
}

// TestChangeIsDurableBeforeItIsPublished makes all kinds of changes on a broken disk, on a
// working one, and without effect.
func TestChangeIsDurableBeforeItIsPublished(t *testing.T) {
	base, _ := founders(t)
	next := with(t, base, roster.Change{Add: id(4)})
	errDisk := errors.New("disk is broken")
	for name, c := range map[string]struct {
		deed   func(*roster.Ledger) error
		broken error // the error on a broken disk; nil for what need not be durable
	}{
		"join":              {func(l *roster.Ledger) error { return l.Join(base, roster.New(id(1))) }, errDisk},
		"force":             {func(l *roster.Ledger) error { return l.Force(roster.Change{Remove: id(3)}) }, errDisk},
		"enroll":            {func(l *roster.Ledger) error { return l.Enroll(base.Cluster, id(4)) }, errDisk},
		"merge a learner":   {func(l *roster.Ledger) error { return l.Merge(learnersOf(base, 4)) }, errDisk},
		"merge":             {func(l *roster.Ledger) error { return l.Merge(roster.Knowledge{Roster: next}) }, errDisk},
		"hear":              {func(l *roster.Ledger) error { return l.Merge(roster.Knowledge{Roster: base, Accepted: &next}) }, nil},
		"promise":           {func(l *roster.Ledger) error { return consent(l, prepare(base, 3, id(2))) }, errDisk},
		"merge and promise": {func(l *roster.Ledger) error { return consent(l, prepare(next, 3, id(2))) }, errDisk},
		"accept":            {func(l *roster.Ledger) error { return consent(l, accept(base, 3, id(2), next)) }, errDisk},
	} {
		t.Run(name, func(t *testing.T) {
			var d disk
			joined(t, id(1), &d, base)
			var l *roster.Ledger
			var told [][]roster.Roster // what each call of Changed sees
			l = open(t, id(1), &d, func() {
				if told = append(told, l.Rosters()); len(told) > 1 {
					return
				}
				stuck := time.AfterFunc(5*time.Second, func() { panic("Changed is called with the lock held") })
				defer stuck.Stop()
				l.Merge(roster.Knowledge{Roster: base}) // has nothing new, but takes the lock
			})
			if d.broken = c.broken; d.broken != nil {
				if got := c.deed(l); !errors.Is(got, errDisk) || !cmp.Equal(l.Rosters(), []roster.Roster{base}) || l.Knowledge().Learners != nil || told != nil {
					t.Errorf("broken disk: got %v, rosters %v, learners %v, told %v", got, l.Rosters(), l.Knowledge().Learners, told)
				}
			}
			d.broken = nil
			must(t, c.deed(l))
			if name != "accept" { // which may be saved, and reported, again
				c.deed(l) // changes nothing, whether it is refused or not
			}
			if diff := cmp.Diff([][]roster.Roster{l.Rosters()}, told); diff != "" {
				t.Errorf("told (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPromisesAndAcceptanceSurviveAReopen(t *testing.T) {
	base, _ := founders(t)
	next := with(t, base, roster.Change{Add: id(4)})
	var d disk
	must(t, consent(joined(t, id(1), &d, base), accept(base, 5, id(2), next)))
	must(t, consent(open(t, id(1), &d, nil), prepare(base, 7, id(3))))
	l := open(t, id(1), &d, nil)
	if got := consent(l, prepare(base, 7, id(3))); !errors.Is(got, errNoConsent) {
		t.Errorf("promise as before: got %v, want no consent", got)
	}
	m := prepare(base, 8, id(2))
	want := roster.Reply{OK: true, From: roster.Knowledge{Roster: base, Accepted: &next, Learners: []string{id(4)}}, Promised: m.Ballot, Ballot: roster.Ballot{Round: 5, Node: id(2)}}
	if got, err := l.Answer(m); err != nil || !cmp.Equal(got, want) {
		t.Errorf("reopened: got %+v, %v, want %+v", got, err, want)
	}
}

func TestOpenRefusesInvalidState(t *testing.T) {
	for _, saved := range []string{
		"", "{", "[]", `{"roster":{"cluster":"snakes"}}`,
		fmt.Sprintf(`{"roster":{"cluster":%q,"added":["x"]}}`, id(1)),
		fmt.Sprintf(`{"roster":{"cluster":%q,"added":[%q,%q]}}`, id(1), id(2), id(1)),
		fmt.Sprintf(`{"roster":{"cluster":%q,"removed":[%q,%q]}}`, id(1), id(2), id(2)),
		fmt.Sprintf(`{"roster":{"cluster":%q,"added":[%q]},"promised":7}`, id(1), id(2)),
		fmt.Sprintf(`{"roster":{"cluster":%q,"added":[%q]},"learners":["x"]}`, id(1), id(2)),
		fmt.Sprintf(`{"roster":{"cluster":%q,"added":[%q]},"learners":[%q]}`, id(1), id(2), id(2)),
		fmt.Sprintf(`{"roster":{"cluster":%q,"added":[%q],"removed":[%q]},"learners":[%q]}`, id(1), id(2), id(3), id(3)),
	} {
		if l, err := roster.Open(roster.Config{Self: id(1), Saved: []byte(saved)}); err == nil {
			t.Errorf("%q: opened with %v, want an error", saved, l.Rosters())
		}
	}
}

func learnersOf(r roster.Roster, learners ...int) roster.Knowledge {
	k := roster.Knowledge{Roster: r}
	for _, n := range learners {
		k.Learners = append(k.Learners, id(n))
	}
	return k
}

func TestLearnersMergeUntilTheyAreInTheRosterOrRemoved(t *testing.T) {
	base, before := founders(t)
	var d disk
	l := joined(t, id(1), &d, base)
	stamp := l.Stamp()
	want := func(learners ...int) {
		t.Helper()
		want := learnersOf(base, learners...).Learners
		if got := l.Knowledge().Learners; !cmp.Equal(got, want) {
			t.Errorf("learners: got %v, want %v", got, want)
		}
		if got := open(t, id(1), &d, nil).Knowledge().Learners; !cmp.Equal(got, want) {
			t.Errorf("learners after a reopen: got %v, want %v", got, want)
		}
		if l.Stamp() == stamp {
			t.Errorf("the stamp stays %s", stamp)
		}
		stamp = l.Stamp()
	}
	must(t, l.Enroll(base.Cluster, id(4)))
	want(4)
	// From a ledger that does not have the last change yet.
	must(t, l.Merge(learnersOf(before, 3, 5, 6)))
	want(4, 5, 6)
	next := with(t, base, roster.Change{Add: id(4)}, roster.Change{Remove: id(5)})
	must(t, l.Merge(learnersOf(next, 7)))
	want(6, 7)
	must(t, l.Merge(learnersOf(base, 4, 5, 6)), l.Enroll(base.Cluster, id(4)), l.Enroll(base.Cluster, id(1)))
	if got := l.Knowledge().Learners; !cmp.Equal(got, []string{id(6), id(7)}) {
		t.Errorf("what was known before brings back %v", got)
	}
	for _, id := range []string{id(5), "x", ""} {
		if got := l.Enroll(base.Cluster, id); !errors.Is(got, roster.ErrBadChange) {
			t.Errorf("enroll %q: got %v, want ErrBadChange", id, got)
		}
	}
	if got := open(t, id(1), &disk{}, nil).Enroll("", id(2)); !errors.Is(got, roster.ErrBadChange) {
		t.Errorf("enroll in no cluster: got %v, want ErrBadChange", got)
	}
}

func TestProposedAndJoiningNodesAreLearners(t *testing.T) {
	base, _ := founders(t)
	next := with(t, base, roster.Change{Add: id(4)})
	acceptor, hearer, newcomer := joined(t, id(1), &disk{}, base), joined(t, id(2), &disk{}, base), joined(t, id(4), &disk{}, base)
	must(t, consent(acceptor, accept(base, 1, id(3), next)), hearer.Merge(roster.Knowledge{Roster: base, Accepted: &next}))
	for name, l := range map[string]*roster.Ledger{"acceptor": acceptor, "hearer": hearer, "newcomer": newcomer} {
		if got, want := l.Knowledge().Learners, []string{id(4)}; !cmp.Equal(got, want) {
			t.Errorf("%s: learners %v, want %v", name, got, want)
		}
	}
}

// A node with a failed disk still answers reads, and so must count quorums as the others do.
func TestProposalIsMergedEvenIfItsLearnerCannotBeSaved(t *testing.T) {
	base, _ := founders(t)
	next := with(t, base, roster.Change{Add: id(4)})
	var d disk
	l := joined(t, id(1), &d, base)
	d.broken = errors.New("disk is broken")
	err := l.Merge(roster.Knowledge{Roster: base, Accepted: &next})
	if !errors.Is(err, roster.ErrNotEnrolled) || !errors.Is(err, d.broken) {
		t.Errorf("got %v, want ErrNotEnrolled and why", err)
	}
	if got, want := l.Rosters(), []roster.Roster{base, next}; !cmp.Equal(got, want) {
		t.Errorf("rosters: got %v, want %v", got, want)
	}
}

// A node of the previous cluster may not belong to this one, and no node would ever hear it here.
func TestNodesOfThePreviousClusterAreNotEnrolled(t *testing.T) {
	base, _ := founders(t)
	joining, joined := make(chan struct{}), make(chan struct{})
	saves := 0
	l, err := roster.Open(roster.Config{Self: id(1), Save: func([]byte) error {
		if saves++; saves == 2 { // that of the second Join
			close(joining)
			<-joined
		}
		return nil
	}})
	must(t, err, l.Join(roster.Roster{}, base))
	var all sync.WaitGroup
	all.Go(func() { must(t, l.Join(base, roster.New(id(4)))) })
	<-joining
	for n := range 8 { // some of them wait while it joins
		all.Go(func() {
			if err := l.Enroll(base.Cluster, id(10+n)); !errors.Is(err, roster.ErrOtherCluster) {
				t.Errorf("asked before it had joined: got %v, want ErrOtherCluster", err)
			}
		})
	}
	time.Sleep(10 * time.Millisecond) // so that they can begin; later ones are refused, too
	close(joined)
	all.Wait()
	if err := l.Enroll(base.Cluster, id(9)); !errors.Is(err, roster.ErrOtherCluster) {
		t.Errorf("asked after it had joined: got %v, want ErrOtherCluster", err)
	}
	if diff := cmp.Diff([]string{id(1)}, l.Knowledge().Learners); diff != "" {
		t.Errorf("learners (-want +got):\n%s", diff)
	}
}

// TestManyEnrollWithFewSaves is about many concurrent calls: those that arrive during a save share
// the next one, and those without anything new do not wait.
func TestManyEnrollWithFewSaves(t *testing.T) {
	const crowd = 100
	base, _ := founders(t)
	saves := 0
	begun, saving := make(chan struct{}, 1), make(chan struct{})
	l, err := roster.Open(roster.Config{Self: id(1), Save: func([]byte) error {
		if saves++; saves == 2 { // the first is that of Join
			begun <- struct{}{}
			<-saving
		}
		time.Sleep(time.Millisecond) // as long as a disk takes, during which others arrive
		return nil
	}})
	must(t, err, l.Join(roster.Roster{}, base))
	var all sync.WaitGroup
	for n := range crowd {
		all.Go(func() {
			if err := l.Enroll(base.Cluster, id(10+n)); err != nil {
				t.Error(err)
			}
		})
	}
	<-begun // one of them saves
	must(t, l.Merge(roster.Knowledge{Roster: base}), l.Enroll(base.Cluster, id(2)))
	close(saving)
	all.Wait()
	if limit := crowd / 2; saves > limit {
		t.Errorf("got %d saves for %d that come at once, want %d at most", saves, crowd, limit)
	}
	if got := len(l.Knowledge().Learners); got != crowd {
		t.Errorf("got %d learners, want %d", got, crowd)
	}
}

// TestQueuedEnrollmentsAreForOneCluster checks that a save includes no enrollments for
// the previous cluster.
func TestQueuedEnrollmentsAreForOneCluster(t *testing.T) {
	base, _ := founders(t)
	other := roster.New(id(4))
	broken := &disk{}
	l := joined(t, id(1), broken, base)
	broken.broken = errors.New("no space")
	var all sync.WaitGroup
	for n := range 8 { // each leaves its node to the others, and fails
		all.Go(func() {
			if err := l.Enroll(base.Cluster, id(10+n)); err == nil {
				t.Error("enrolled without a disk")
			}
		})
	}
	all.Wait()
	broken.broken = nil
	must(t, l.Join(base, other))
	if diff := cmp.Diff([]string{id(1)}, l.Knowledge().Learners); diff != "" {
		t.Errorf("learners (-want +got):\n%s", diff)
	}
}

package membership

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership/internal/formation"
	"github.com/protocol7/snakes/membership/roster"
)

// line is a Link from one membership to another one with the same id, possibly itself.
type line struct {
	nobody
	from, to *Membership
}

func (l line) Send(ctx context.Context, _, _ string, message []byte) ([]byte, error) {
	return l.to.HandleMessage(ctx, l.from.Hello(), message)
}

// copyOf5 returns the membership of a process with the given claim that has the id of node 5.
func copyOf5(t *testing.T, c claim) *Membership {
	var seeds []string
	if c.Joins {
		seeds = []string{"127.0.0.1:9009"}
	}
	m, _ := alone(t, seeds...)
	if m.ledger.Roster().IsZero() && c.Others != hasNoCluster {
		must(t, m.joiner.bootstrap(formation.Decision{Founders: 1}))
	}
	if c.Others > 0 {
		addMembers(t, m, "6")
		m.hears("6", info{Cluster: m.Snapshot().ClusterID, Counted: true}, time.Now())
		m.update(func() { m.peers[nodeID("6")].gossiping = c.Others == hearsOthers })
	}
	if c.Others == hasNewcomers {
		m.startedAt = time.Now()
	}
	m.cfg.Origin, m.clones.createdAt = c.Origin, time.Unix(0, c.Since)
	m.cfg.Writes = func() uint64 { return c.Writes }
	return m
}

// end returns the fatal error of a process, or nil if there is none.
func (m *Membership) end() error {
	select {
	case err := <-m.exit.fatal:
		return err
	default:
		return nil
	}
}

func TestCloneWithTheWeakerClaimYields(t *testing.T) {
	for name, c := range map[string]struct {
		stays, other claim
		end          error // of the other process
	}{
		"one is to join":                   {claim{Origin: 9, Since: 9}, claim{Joins: true, Writes: 9, Origin: 1}, ErrCopy},
		"one has taken more writes":        {claim{Joins: true, Writes: 8, Since: 9, Origin: 9}, claim{Joins: true, Writes: 7, Origin: 1}, ErrCopy},
		"one was there first":              {claim{Joins: true, Since: 1, Origin: 9}, claim{Joins: true, Since: 2, Origin: 1}, ErrCopy},
		"only one has a cluster":           {claim{Joins: true, Origin: 9}, claim{Others: hasNoCluster, Joins: true, Writes: 9}, ErrCopy},
		"both began at once":               {claim{Joins: true, Origin: 1}, claim{Joins: true, Origin: 2}, ErrCopy},
		"one is a member among others":     {claim{Others: hearsOthers, Joins: true, Origin: 9}, claim{Joins: true, Writes: 9, Origin: 1}, ErrCopy},
		"both are members among others":    {claim{Others: hearsOthers, Writes: 2, Origin: 9}, claim{Others: hearsOthers, Origin: 1}, ErrDuplicateID},
		"the members of one are there":     {claim{Others: hearsOthers, Origin: 9}, claim{Others: hasOthers, Writes: 9, Origin: 1}, ErrDuplicateID},
		"others have just joined one":      {claim{Others: hasOthers, Joins: true, Origin: 9}, claim{Others: hasNewcomers, Origin: 1}, ErrCopy},
		"others have just joined both":     {claim{Others: hasNewcomers, Since: 1, Origin: 9}, claim{Others: hasNewcomers, Since: 2, Origin: 1}, ErrCopy},
		"one is to be a cluster by itself": {claim{Others: hearsOthers, Joins: true, Origin: 9}, claim{Origin: 1}, nil},
	} {
		for _, otherAsks := range []bool{false, true} {
			stays, other := copyOf5(t, c.stays), copyOf5(t, c.other)
			asks, asked := stays, other
			if otherAsks {
				asks, asked = other, stays
			}
			asks.cfg.Link = line{from: asks, to: asked}
			if err := asks.clones.resolveDuplicate(t.Context(), "127.0.0.1:9005", false); !errors.Is(err, errCopy) {
				t.Errorf("%s: got %v, want errCopy", name, err)
			}
			if err := stays.end(); err != nil {
				t.Errorf("%s, and the other one asks %v: the one that is to stay ends: %v", name, otherAsks, err)
			}
			if err := other.end(); !errors.Is(err, c.end) {
				t.Errorf("%s, and the other one asks %v: it ends with %v, want %v", name, otherAsks, err, c.end)
			}
		}
	}
}

// A process that has yielded keeps responding until it exits. Neither its claims nor its responses
// to pings may make the other process yield too.
func TestCloneThatYieldedStopsClaimingTheID(t *testing.T) {
	stays, m := copyOf5(t, claim{Joins: true, Writes: 1, Origin: 9}), copyOf5(t, claim{Joins: true, Origin: 1})
	m.cfg.Link = line{from: m, to: stays}
	if err := m.clones.resolveDuplicate(t.Context(), "127.0.0.1:9006", false); !errors.Is(err, errCopy) || !errors.Is(m.end(), ErrCopy) {
		t.Fatalf("got %v, want that the one with fewer writes gives way", err)
	}
	six := Hello{ID: nodeID("6"), ClusterID: m.Snapshot().ClusterID, Address: "127.0.0.1:9007", Origin: 6}
	if _, err := m.HandleMessage(t.Context(), six, []byte(`{"ping":true}`)); !errors.Is(err, errExiting) {
		t.Errorf("node 6 asks whether it is there: got %v, want errExiting", err)
	}
	m.startedAt = time.Now()
	addMembers(t, m, "6")
	if err := m.clones.resolveDuplicate(t.Context(), "127.0.0.1:9006", false); !errors.Is(err, errCopy) || stays.end() != nil {
		t.Errorf("it finds the other one again: got %v, want errCopy, and that the other one stays", err)
	}
	stays.cfg.Link = line{from: stays, to: m}
	if _ = stays.clones.resolveDuplicate(t.Context(), "127.0.0.1:9005", false); stays.end() != nil {
		t.Error("the other one finds it, after a node has joined it: the other one ends, want that it stays")
	}
	if m.Rejected(ErrDuplicateID); *m.clones.idKeptAt.Load() != "127.0.0.1:9006" {
		t.Errorf("other nodes refuse it: it joins at %q, want the address of the one that keeps the id", *m.clones.idKeptAt.Load())
	}
}

// The clone that a member would reject either exits or continues as a separate cluster.
func TestCloneYieldsOnlyToARivalWithSeeds(t *testing.T) {
	for _, joins := range []bool{false, true} {
		m := copyOf5(t, claim{Joins: true, Origin: 1})
		m.cfg.Link = line{from: m, to: copyOf5(t, claim{Joins: joins, Writes: 1, Origin: 9})}
		if got := errors.Is(m.clones.answerRival(t.Context(), "127.0.0.1:9006"), errUncontested); got != joins {
			t.Errorf("the other one has seeds %v: gives way %v, want the same", joins, got)
		}
	}
}

// The process that is about to yield receives writes, and the other one then requests its claim.
func TestCloneDoesNotRaiseItsClaimWhileYielding(t *testing.T) {
	a, b := copyOf5(t, claim{Joins: true, Writes: 7, Origin: 9}), copyOf5(t, claim{Joins: true, Origin: 1})
	a.cfg.Link, b.cfg.Link = line{from: a, to: b}, line{from: b, to: a}
	var asks sync.WaitGroup
	b.update(func() { b.self.Written = true }) // so that claims alone ask for the number of writes
	var claims atomic.Int32
	b.cfg.Writes = func() uint64 {
		switch claims.Add(1) {
		case 1: // sent to a
			return 5
		case 2: // compared with that of a
			asks.Go(func() { _ = a.clones.resolveDuplicate(t.Context(), "127.0.0.1:9005", false) })
			time.Sleep(50 * time.Millisecond) // for an answer that does not wait
			return 5
		}
		return 8
	}
	_ = b.clones.resolveDuplicate(t.Context(), "127.0.0.1:9006", false)
	asks.Wait()
	if a.end() != nil || b.end() == nil {
		t.Error("want that only the one with fewer writes gives way")
	}
}

func TestDuplicateIsCalledAtAValidAddressOnly(t *testing.T) {
	m := copyOf5(t, claim{Joins: true, Origin: 1})
	m.cfg.Link = line{from: m, to: copyOf5(t, claim{Origin: 9})}
	six := Hello{ID: nodeID("6"), ClusterID: m.Snapshot().ClusterID, Address: "127.0.0.1:9007", Origin: 6}
	for _, address := range []string{"127.0.0.1", "127.0.0.1:0", "127.0.0.1/-:9006", "127.0.0.1\\r\\n:9006"} {
		_, err := m.HandleMessage(t.Context(), six, []byte(`{"ping":true,"duplicate":"`+address+`"}`))
		if !errors.Is(err, ErrBadMessage) || m.end() != nil {
			t.Errorf("%s: got %v, want ErrBadMessage, and no call", address, err)
		}
	}
}

func TestNodeThatDialsItselfContinues(t *testing.T) {
	m := copyOf5(t, claim{Joins: true, Origin: 1})
	m.cfg.Link = line{from: m, to: m}
	if err := errors.Join(m.clones.resolveDuplicate(t.Context(), "127.0.0.2:9005", false), m.end()); err != nil {
		t.Errorf("got %v, want nil", err)
	}
}

// insider is a Link to node 6 of a cluster in which another process is node 5.
type insider struct{ of *Membership }

func (insider) Identify(context.Context, string) (string, error) { return nodeID("6"), nil }

func (i insider) Send(_ context.Context, _, _ string, message []byte) ([]byte, error) {
	if !bytes.Contains(message, []byte(`"news"`)) {
		i.of.Rejected(ErrDuplicateID)
		return nil, ErrDuplicateID
	}
	r, err := i.of.ledger.Roster().With(roster.Change{Add: nodeID("6")})
	if err != nil {
		return nil, err
	}
	return json.Marshal(response{Update: &rosterUpdate{Knowledge: roster.Knowledge{Roster: r}}})
}

// With that roster it would be the copy of a member with others, which cannot join any more.
func TestCloneChecksItsIDBeforeItMergesTheRoster(t *testing.T) {
	m := copyOf5(t, claim{Joins: true, Origin: 1})
	m.cfg.Link = insider{m}
	m.update(func() {})
	at := netip.MustParseAddrPort("127.0.0.1:9009")
	if _, err := m.dialer.dialNode(t.Context(), at, false); !errors.Is(err, ErrDuplicateID) || !errors.Is(m.end(), ErrCopy) {
		t.Errorf("got %v, want ErrDuplicateID, and that it can join as a new node", err)
	}
}

// Gossip would give the copy the roster, and the others two nodes with the same id.
func TestDialDoesNotGossipWithACloneOfAMember(t *testing.T) {
	m := copyOf5(t, claim{Others: hearsOthers, Origin: 1})
	m.cfg.Link = pinged(nodeID("6"))
	// There is no gossip to join.
	if _, err := m.dialer.dialNode(t.Context(), netip.MustParseAddrPort("127.0.0.1:9007"), true); err != nil {
		t.Errorf("got %v, want nil", err)
	}
}

package membership

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// succession is node 5's view of a cluster with the members 5, 6 and 8, and the learner 9. said is
// node 8's response to an indirect probe of node 6.
func succession(t *testing.T, name, port string, said string) (m *Membership, learner Member) {
	m, _ = alone(t)
	m.cfg.Link = witness{nodeID("8"): said}
	learner = Member{ID: nodeID("9"), Name: name, Address: "127.0.0.1:" + port}
	for _, digit := range []string{"6", "8"} {
		addMembers(t, m, digit)
		m.hears(digit, info{Cluster: m.Snapshot().ClusterID, Counted: true}, time.Now())
	}
	m.hears("9", info{Cluster: m.Snapshot().ClusterID, Address: learner.Address}, time.Now())
	m.update(func() { m.peers[learner.ID].info.Name = name })
	time.Sleep(time.Hour) // without any sign of them
	return m, learner
}

const (
	saysItIsThere = `{"origin":1,"reached":true}`
	saysItIsGone  = `{"origin":1}`
)

func TestSuccessorPicksTheMemberToReplace(t *testing.T) {
	failed, stopped := func(p *peer) { p.gossiping = false }, func(p *peer) { p.info.Stopped = true }
	heard := func(*peer) {}
	answered := func(p *peer) { p.ackedAt = time.Now().Add(-time.Second / 2) }
	for _, c := range []struct {
		name, port string // of the learner; node-6 at 9006 is the member
		member     func(*peer)
		others     string
		takes      bool
		waits      bool
	}{
		{"node-6", "9009", failed, saysItIsGone, true, false},
		{"node-9", "9006", failed, saysItIsGone, true, false},
		{"node-9", "9009", failed, saysItIsGone, false, false},
		{"node-6", "9009", stopped, saysItIsGone, true, false},
		// It is expected back, at another address.
		{"node-9", "9006", stopped, saysItIsGone, false, false},
		// The same machine, with a host name that others have, too.
		{"node-6-999999", "9006", stopped, saysItIsGone, true, false},
		{"node-6-999999", "9009", stopped, saysItIsGone, false, false},

		// Gossip considers the member alive, and it does not answer.
		{"node-6", "9006", heard, saysItIsGone, true, false},
		{"node-6", "9009", heard, saysItIsGone, false, true},
		{"node-9", "9006", heard, saysItIsGone, false, true},
		{"node-6", "9006", heard, saysItIsThere, false, true},
		{"node-6", "9006", heard, "", false, true},
		{"node-6", "9006", answered, saysItIsGone, false, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, learner := succession(t, c.name, c.port, c.others)
			m.update(func() { c.member(m.peers[nodeID("6")]) })
			gone, waits := m.keeper.predecessor(t.Context(), m.Snapshot(), learner)
			if takes := gone == nodeID("6"); takes != c.takes || waits != c.waits {
				t.Errorf("%+v: takes its place %v, waits %v", c, takes, waits)
			}
		})
	}
}

// Because of a partition between two members, one may consider a live member gone.
func TestReplacementIsAcceptedOnlyIfTheOldNodeIsUnreachable(t *testing.T) {
	for _, c := range []struct {
		name, port string
		silent     time.Duration
		agrees     bool
	}{
		{"node-6", "9006", time.Hour, true},
		{"node-6", "9006", time.Second / 2, false},
		{"node-6", "9009", time.Hour, false},
		{"node-9", "9006", time.Hour, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, learner := succession(t, c.name, c.port, saysItIsGone)
			m.update(func() { m.peers[nodeID("6")].requestedAt = time.Now().Add(-c.silent) })
			err := m.keeper.checkRemoval(t.Context(), roster.Change{Add: learner.ID, Remove: nodeID("6")})
			if agrees := err == nil; agrees != c.agrees || !agrees && !errors.Is(err, ErrMemberAlive) {
				t.Errorf("%+v: got %v", c, err)
			}
		})
	}
}

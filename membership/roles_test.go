package membership

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/membership/transport"
)

// setProtocol changes the revision that a known node reports.
func (m *Membership) setProtocol(digit string, revision uint8) {
	m.update(func() { m.peers[nodeID(digit)].info.Protocol = revision })
}

func TestCheckIncludesNodesThatAreDown(t *testing.T) {
	m, _ := alone(t)
	addMembers(t, m, "6", "7")
	m.hears("6", info{Counted: true}, time.Now())
	m.hears("7", info{Counted: true, Stopped: true}, time.Now())
	must(t, m.Enroll(nodeID("8"))) // a learner whose info has not arrived
	if got := m.Snapshot().Check(Eviction); got != nil {
		t.Errorf("got %q, want none", got)
	}
	m.setProtocol("7", revision140)
	if got := m.Snapshot().Check(Eviction); got == nil || !slices.Equal(got.(*FeatureError).Nodes, []string{"node-7"}) {
		t.Errorf("got %q, want node-7", got)
	}
}

func TestAReplicaHidesThatItIsSyncedFromOlderMembers(t *testing.T) {
	m, _ := alone(t, "127.0.0.1:9006")
	m.cfg.Replica = true
	r := roster.New(nodeID("6"))
	must(t, m.ledger.Join(roster.Roster{}, r))
	m.hears("6", info{Cluster: r.Cluster, Counted: true}, time.Now())
	for _, revision := range []uint8{revision140, revision150, revision140} {
		m.setProtocol("6", revision)
		if !m.isSynced() {
			m.SetSynced(true)
		}
		announced, err := decodeInfo(gossipDelegate{m}.NodeMeta(0), time.Now())
		must(t, err)
		want := revision == revision150
		if announced.Synced != want || (m.Snapshot().Check(Replicas) == nil) != want || !m.isSynced() {
			t.Errorf("beside revision %d: it announces %+v, and sees %+v", revision, announced, m.Snapshot())
		}
	}
}

func TestAMemberRejectsThePromotionOfAReplica(t *testing.T) {
	m, _ := alone(t)
	addMembers(t, m, "6")
	m.SetSynced(true)
	r := m.ledger.Roster()
	m.hears("7", info{Cluster: r.Cluster, Replica: true, Synced: true}, time.Now())
	must(t, m.Enroll(nodeID("7")))
	prepare, err := json.Marshal(message{Agree: &roster.Message{
		From: m.ledger.Knowledge(), Base: r.Hash(), Ballot: roster.Ballot{Round: 1, Node: nodeID("6")},
		Want: roster.Change{Add: nodeID("7")},
	}})
	must(t, err)
	hello := Hello{ID: nodeID("6"), ClusterID: r.Cluster, Address: "127.0.0.1:9006", Origin: 6, Protocol: revision140}
	if _, err := m.HandleMessage(t.Context(), hello, prepare); !errors.Is(err, errReplica) {
		t.Errorf("got %v, want errReplica", err)
	}
}

// fixedResponse is a Link on which every message gets the same response.
type fixedResponse struct {
	nobody
	response response
}

func (l fixedResponse) Send(context.Context, string, string, []byte) ([]byte, error) {
	return json.Marshal(l.response)
}

// An earlier release drops the role when it relays an info.
func TestTheResponseOfALearnerDecidesItsPromotion(t *testing.T) {
	for _, isReplica := range []bool{false, true} {
		m, _ := alone(t)
		m.SetSynced(true)
		m.cfg.Link = fixedResponse{response: response{Replica: isReplica}}
		r := m.ledger.Roster()
		m.hears("7", info{Cluster: r.Cluster, Synced: true}, time.Now())
		must(t, m.Enroll(nodeID("7")))
		if _, isPromoted := m.keeper.nextPromotion(t.Context(), r); isPromoted == isReplica {
			t.Errorf("replica=%t: promoted=%t", isReplica, isPromoted)
		}
	}
}

func TestACompleteInfoSupersedesARelayedCopy(t *testing.T) {
	relayed := info{Protocol: Protocol, At: 1}
	for _, complete := range []info{{Protocol: Protocol, At: 1, Replica: true}, {Protocol: Protocol, At: 1, Zone: "a"}} {
		if !complete.supersedes(relayed) || relayed.supersedes(complete) {
			t.Errorf("%+v does not win over its relayed copy", complete)
		}
	}
}

func TestEveryValidInfoWithAZoneFitsIntoGossipAndAnAck(t *testing.T) {
	m, _ := alone(t)
	addMembers(t, m, "6")
	for length := 180; length <= maxAddress; length++ {
		i := info{
			Name: strings.Repeat("n", 63), Address: strings.Repeat("a", length-6) + ":65535", Version: strings.Repeat("v", 32),
			Zone: strings.Repeat("z", 63), Cluster: strings.Repeat("c", 32), Replica: true, Discovering: true, Written: true,
			Synced: true, Draining: true, Stopped: true, Disk: "whatever", Protocol: maxProtocol, At: -1 << 63,
		}
		err := i.validate(time.Now())
		if (err == nil) != (length <= 185) {
			t.Fatalf("with an address of %d bytes: got %v", length, err)
		}
		if err != nil {
			continue
		}
		i.encode() // panics above the limit
		m.self = i
		m.peers[nodeID("6")] = &peer{info: i}
		if n := len(gossipDelegate{m}.AckPayload()); n > maxAckPayload {
			t.Errorf("an acknowledgement has a payload of %d bytes", n)
		}
	}
}

func TestAnAckCorrectsALostUpdate(t *testing.T) {
	m, _ := alone(t)
	addMembers(t, m, "6")
	m.hears("6", info{Cluster: m.Snapshot().ClusterID, Counted: true, At: 1}, time.Now())
	other, _ := alone(t)
	other.cfg.ID = nodeID("6")
	other.self = m.peers[nodeID("6")].info
	other.self.Synced = true
	other.self.At = 2
	gossipDelegate{m}.NotifyPingComplete(&memberlist.Node{Name: nodeID("6")}, 0, gossipDelegate{other}.AckPayload())
	if member, _ := m.Snapshot().Member(nodeID("6")); !member.Synced {
		t.Errorf("got %+v, want a synced member", member)
	}
}

func TestRemovingALearnerAddsNoRosterToQuorums(t *testing.T) {
	m, _ := alone(t)
	addMembers(t, m, "6")
	r := m.ledger.Roster()
	next, err := r.With(roster.Change{Remove: nodeID("7")})
	must(t, err)
	must(t, m.ledger.Merge(roster.Knowledge{Roster: r, Accepted: &next}))
	if got := m.Snapshot().Rosters; !m.ledger.Pending() || len(got) != 1 {
		t.Errorf("got the rosters %q, want one", got)
	}
}

// memberlist holds its lock during NotifyAlive.
func TestGossipDoesNotWaitForTheStore(t *testing.T) {
	m, _ := alone(t)
	m.cfg.HasAtomicDatabase = func() bool {
		t.Error("HasAtomicDatabase was called")
		return false
	}
	i := info{Name: "node-7", Address: "127.0.0.1:9007", Cluster: m.Snapshot().ClusterID, Protocol: revision140 - 1}
	node := &memberlist.Node{Name: nodeID("7"), Meta: i.encode()}
	must(t, gossipDelegate{m}.NotifyAlive(node))
	m.cfg.HasAtomicDatabase = func() bool { return true }
	if err := (gossipDelegate{m}).NotifyMerge([]*memberlist.Node{node}); !errors.Is(err, ErrOutdated) {
		t.Errorf("a join got %v, want ErrOutdated", err)
	}
}

func TestStopAfterGossipCouldNotRestart(t *testing.T) {
	port, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0"})
	must(t, err)
	defer port.Close()
	m, _ := alone(t)
	m.cfg.Transport = port
	must(t, m.gossip.startGossip())
	defer m.gossip.stopMetrics()
	must(t, m.gossip.session.Load().stop()) // as restartGossip does before it starts the next session
	must(t, m.gossip.leaveGossip(time.Second))
}

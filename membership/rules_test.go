package membership

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership/internal/formation"
	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/membership/transport"
)

// The tests in this file set a node's knowledge of its peers directly, without gossip, and check
// its decisions.

// storage is an in-memory Storage that never fails.
type storage map[string][]byte

func (s storage) LoadState(name string) ([]byte, error) {
	if value, saved := s[name]; saved {
		return value, nil
	}
	return nil, fs.ErrNotExist
}

func (s storage) SaveState(name string, value []byte) error {
	s[name] = value
	return nil
}

func (s storage) RemoveState(name string) error {
	delete(s, name)
	return nil
}

// nobody is a Link on which no node responds.
type nobody struct{}

func (nobody) Send(context.Context, string, string, []byte) ([]byte, error) {
	return nil, errors.New("connection refused")
}

func (nobody) Identify(context.Context, string) (string, error) {
	return "", errors.New("connection refused")
}

// pinged is a Link on which only the node with this id responds.
type pinged string

func (id pinged) Send(_ context.Context, to, _ string, _ []byte) ([]byte, error) {
	if to != string(id) {
		return nil, errors.New("connection refused")
	}
	return []byte(`{"origin":1}`), nil
}

func (id pinged) Identify(context.Context, string) (string, error) { return string(id), nil }

// counter is a Link that counts messages.
type counter struct {
	Link
	asked int
}

func (c *counter) Send(ctx context.Context, id, address string, message []byte) ([]byte, error) {
	c.asked++
	return c.Link.Send(ctx, id, address, message)
}

// recorder is a Link that records messages and refuses them.
type recorder struct {
	nobody
	sent []string
}

func (r *recorder) Send(_ context.Context, _, _ string, message []byte) ([]byte, error) {
	r.sent = append(r.sent, string(message))
	return nil, errors.New("not now")
}

func nodeID(digit string) string { return strings.Repeat(digit, 32) }

// alone returns the membership of node 5, without other nodes, and its log.
func alone(t *testing.T, seeds ...string) (*Membership, *bytes.Buffer) {
	t.Helper()
	var log bytes.Buffer
	m, err := New(Config{
		ID: nodeID("5"), Origin: 1, Name: "node-5", Cluster: "test", Address: "127.0.0.1:9005", Seeds: seeds,
		Transport: new(transport.Transport), Storage: storage{}, Link: nobody{},
		Logger: hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Info}), SettleFor: time.Minute,
	})
	must(t, err)
	return m, &log
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// addMembers makes other nodes members of the cluster of m.
func addMembers(t *testing.T, m *Membership, digits ...string) {
	t.Helper()
	for _, digit := range digits {
		must(t, m.ledger.Force(roster.Change{Add: nodeID(digit)}))
	}
}

// hears records that a node has been gossiping with m since metAt.
func (m *Membership) hears(digit string, i info, metAt time.Time) {
	i.Name, i.Address = "node-"+digit, cmp.Or(i.Address, "127.0.0.1:900"+digit)
	i.Protocol = Protocol
	m.update(func() { m.peers[nodeID(digit)] = &peer{info: i, gossiping: true, metAt: metAt} })
}

// Its old cluster may still be running elsewhere, even if the nodes that it meets have none.
func TestFormerMemberDoesNotBootstrapDespiteTheLowestID(t *testing.T) {
	m, _ := alone(t, "127.0.0.1:9009")
	m.previousMembers = map[string]info{}
	m.hears("6", info{Discovering: true}, time.Now().Add(-time.Hour))
	if must(t, m.joiner.findCluster(t.Context())); m.Snapshot().Joined() {
		t.Errorf("it bootstrapped a cluster")
	}
}

// The remaining members and learners of the roster may not be able to accept this node again.
func TestRemovedNodeKeepsTheAddressesOfOtherRemovedNodes(t *testing.T) {
	m, _ := alone(t)
	for _, digit := range []string{"6", "7"} {
		m.hears(digit, info{Cluster: m.Snapshot().ClusterID}, time.Now())
	}
	m.enrollLearners()
	var saved savedInfos
	m.saveMembers(&saved, false)
	before, err := m.cfg.Storage.LoadState(membersState)
	must(t, err)
	gone := []string{nodeID("5"), nodeID("6")}
	err = m.ledger.Merge(roster.Knowledge{Roster: roster.Roster{Cluster: m.Snapshot().ClusterID, Added: gone, Removed: gone}})
	must(t, err)
	m.saveMembers(&saved, true)
	kept, err := m.cfg.Storage.LoadState(membersState)
	if err != nil || !bytes.Contains(kept, []byte("127.0.0.1:9006")) || !bytes.Equal(kept, before) {
		t.Errorf("got %s, %v, want it with the address of node 6", kept, err)
	}
}

func TestAddressesAreSavedImmediatelyAndOtherChangesLater(t *testing.T) {
	m, _ := alone(t)
	var last savedInfos
	saves := func(ends bool) bool {
		before := last.at
		m.saveMembers(&last, ends)
		return last.at != before
	}
	say := func(i info, digit string) {
		i.Cluster = m.Snapshot().ClusterID
		m.hears(digit, i, time.Now())
		m.enrollLearners()
	}
	for _, c := range []struct {
		what       string
		happens    func()
		ends, want bool
	}{
		{"the first look", func() {}, false, true},
		{"nothing", func() {}, false, false},
		{"nothing, and the end", func() {}, true, false},
		{"a newcomer", func() { say(info{}, "6") }, false, true},
		{"a flag of another", func() { say(info{Synced: true}, "6") }, false, false},
		{"the end after a flag of another", func() {}, true, true},
		{"one's own flag", func() { m.SetDraining(true) }, false, true},
		{"a flag of another, again", func() { say(info{Draining: true}, "6") }, false, false},
		{"some time", func() { last.at = last.at.Add(-saveDelay * m.cfg.ProbeInterval) }, false, true},
	} {
		c.happens()
		if got := saves(c.ends); got != c.want {
			t.Errorf("after %s: saved %t, want %t", c.what, got, c.want)
		}
	}
}

func TestNewcomersAreEnrolledByOneSave(t *testing.T) {
	model, _ := alone(t)
	counting := &countingStorage{Storage: storage{}}
	config := model.cfg
	config.Storage = counting
	m, err := New(config)
	must(t, err)
	counting.saves = 0
	for _, digit := range []string{"2", "3", "4", "6", "7"} {
		m.hears(digit, info{Cluster: m.Snapshot().ClusterID}, time.Now())
	}
	m.enrollLearners()
	if got := len(m.ledger.Knowledge().Learners); got != 5 || counting.saves != 1 {
		t.Errorf("got %d learners by %d saves, want 5 by 1", got, counting.saves)
	}
}

// countingStorage counts saves.
type countingStorage struct {
	Storage
	saves int
}

func (s *countingStorage) SaveState(name string, value []byte) error {
	s.saves++
	return s.Storage.SaveState(name, value)
}

// During a mass join, a new member can appear in the roster before it appears in gossip.
func TestNewMemberIsSuspectBeforeItAppearsInGossip(t *testing.T) {
	m, _ := alone(t)
	now := time.Now()
	m.cfg.Now = func() time.Time { return now }
	m.started.Store(true)
	state := func() State {
		m.expireNewcomers()
		member, _ := m.Snapshot().Member(nodeID("6"))
		return member.State
	}
	addMembers(t, m, "6")
	if got := state(); got != Suspect {
		t.Errorf("at first: got %s, want suspect", got)
	}
	now = now.Add(newcomerTime * m.cfg.ProbeInterval)
	if got := state(); got != Failed {
		t.Errorf("after %v: got %s, want failed", newcomerTime*m.cfg.ProbeInterval, got)
	}
	m.hears("6", info{Cluster: m.Snapshot().ClusterID, Counted: true}, now)
	if got := state(); got != Alive {
		t.Errorf("heard: got %s, want alive", got)
	}
	m.peers[nodeID("6")].gossiping = false
	m.update(func() {})
	if got := state(); got != Failed {
		t.Errorf("not heard any more: got %s, want failed", got)
	}
}

func TestMemberThatKeepsRefusingConnectionsFailsDespiteGossip(t *testing.T) {
	refused := fmt.Errorf("exchange: %w", &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", transport.ErrRefused)})
	silence := errors.New("no answer")
	for name, c := range map[string]struct {
		errs []error // one per probe interval
		want State
	}{
		"once":                    {[]error{refused}, Suspect},
		"for a pace":              {[]error{refused, refused}, Suspect},
		"for two paces":           {[]error{refused, refused, refused}, Failed},
		"silent for long":         {[]error{silence, silence, silence, silence, silence}, Suspect},
		"silent, then refused":    {[]error{silence, silence, silence, refused}, Suspect},
		"refused, then silent":    {[]error{refused, silence, silence, silence}, Suspect},
		"refused, answers, again": {[]error{refused, refused, nil, refused, refused}, Suspect},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, _ := alone(t)
				addMembers(t, m, "6")
				m.hears("6", info{Cluster: m.Snapshot().ClusterID, Counted: true}, time.Now())
				for _, err := range c.errs {
					time.Sleep(m.cfg.ProbeInterval)
					if err == nil {
						m.Responded(nodeID("6"))
					} else {
						m.Failed(nodeID("6"), time.Now(), err)
					}
					m.failRefusingNodes(t.Context())
				}
				member, _ := m.Snapshot().Member(nodeID("6"))
				if member.State != c.want || member.Live {
					t.Errorf("got %s, live %t; want %s and not live", member.State, member.Live, c.want)
				}
				if got, want := m.isGone(nodeID("6")), c.want == Failed; got != want {
					t.Errorf("gone: got %t, want %t", got, want)
				}
				m.Responded(nodeID("6"))
				if member, _ := m.Snapshot().Member(nodeID("6")); member.State != Alive || !member.Live {
					t.Errorf("after an answer: got %+v, want it alive", member)
				}
			})
		})
	}
}

func TestJoinErrorsAreExplained(t *testing.T) {
	m, _ := alone(t)
	const address = "10.0.0.9:9000"
	for _, row := range []struct {
		said   string // the error of memberlist
		isNode bool
		want   string
	}{
		{"dial tcp " + address + ": connect: connection refused", true, "connection refused: nothing is listening there, or a firewall rejects connections"},
		{"dial tcp " + address + ": i/o timeout", true, "connection timed out: a firewall drops the traffic, the address is wrong, or the machine is off"},
		{
			"read tcp 10.0.0.1:40000->" + address + ": i/o timeout", true,
			"the connection was accepted, but no node responded: the address is wrong, or the node hangs",
		},
		{"dial tcp " + address + ": connect: no route to host", true, "no route to host"},
		{"Remote state is encrypted and encryption is not configured", true, "it has a cluster secret, but this node has none"},
		{"connection reset by peer", true, closesConnection},
		{"EOF", true, "it has a different cluster name, or is still loading its data"},
		{"remote state is not encrypted", true, "it has no cluster secret, but this node has one"},
		{"remote state is not encrypted", false, "the service at that address is not a snakes node"},
		{"something new\n\n", true, "something new"},
	} {
		m.cfg.IsNode = func(_ context.Context, asked string) (bool, error) { return asked == address && row.isNode, nil }
		err := fmt.Errorf("1 error occurred:\n\t* Failed to join %s: %s", address, row.said)
		if got, _ := m.dialer.explainJoinError(t.Context(), address, err); got != row.want {
			t.Errorf("%s: got %q, want %q", row.said, got, row.want)
		}
	}
}

// witness is a Link to members that respond to indirect probes.
type witness map[string]string // the answer of each, by id

func (w witness) Send(_ context.Context, id, _ string, message []byte) ([]byte, error) {
	said, there := w[id]
	if !there || !bytes.Contains(message, []byte(`"reach"`)) {
		return nil, errors.New("connection refused")
	}
	if said == "" {
		return nil, ErrBadMessage
	}
	return []byte(said), nil
}

func (witness) Identify(context.Context, string) (string, error) {
	return "", errors.New("connection refused")
}

// A firewall refuses connections, as does a machine on which the process has ended.
func TestMemberIsNotFailedForRefusingOneNode(t *testing.T) {
	const reached, missed, old = `{"origin":1,"reached":true}`, `{"origin":1}`, ""
	six, seven, eight := nodeID("6"), nodeID("7"), nodeID("8")
	for name, c := range map[string]struct {
		others Link
		sign   func(m *Membership)
		want   State
	}{
		"nobody else reaches it":      {witness{seven: missed, eight: missed}, nil, Failed},
		"another one does":            {witness{seven: missed, eight: reached}, nil, Suspect},
		"another one cannot say":      {witness{seven: missed, eight: old}, nil, Suspect},
		"another one does not answer": {witness{seven: missed}, nil, Suspect},
		"it answers packets": {witness{seven: missed, eight: missed}, func(m *Membership) {
			gossipDelegate{m}.NotifyPingComplete(&memberlist.Node{Name: six}, 0, nil)
		}, Suspect},
		"it asks this node": {witness{seven: missed, eight: missed}, func(m *Membership) {
			_ = m.Admit(t.Context(), Hello{ID: six, ClusterID: m.Snapshot().ClusterID, Address: "127.0.0.1:9006"})
		}, Suspect},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, _ := alone(t)
			m.cfg.Link = c.others
			for _, digit := range []string{"6", "7", "8"} {
				addMembers(t, m, digit)
				m.hears(digit, info{Cluster: m.Snapshot().ClusterID, Counted: true}, time.Now())
			}
			for range 4 {
				time.Sleep(m.cfg.ProbeInterval)
				m.Failed(six, time.Now(), transport.ErrRefused)
				if c.sign != nil {
					c.sign(m)
				}
				m.failRefusingNodes(t.Context())
			}
			if member, _ := m.Snapshot().Member(six); member.State != c.want {
				t.Errorf("%s: got %s, want %s", name, member.State, c.want)
			}
		})
	}
}

// A forced removal needs no majority, but this node may be unable to reach a member that others
// can.
func TestForceRemovesNoMemberThatAnotherReaches(t *testing.T) {
	for said, want := range map[string]error{`{"origin":1,"reached":true}`: ErrMemberAlive, `{"origin":1}`: nil} {
		m, _ := alone(t)
		m.cfg.Link = witness{nodeID("7"): said}
		addMembers(t, m, "6", "7", "8")
		m.hears("7", info{Cluster: m.Snapshot().ClusterID, Counted: true}, time.Now())
		if err := m.Forget(t.Context(), nodeID("6"), true); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", said, err, want)
		}
	}
}

func TestNewcomersKnownFromOthersAreDialedSoon(t *testing.T) {
	m, _ := alone(t)
	now := time.Now()
	m.cfg.Now = func() time.Time { return now }
	if m.dialer.awaitsNewcomers() {
		t.Error("it awaits somebody while there is nobody")
	}
	tells := rosterUpdate{
		Knowledge: roster.Knowledge{Roster: m.ledger.Roster(), Learners: []string{nodeID("6")}},
		Infos:     encodeInfos(map[string]info{nodeID("6"): {Name: "node-6", Address: "127.0.0.1:9006"}}),
	}
	must(t, m.mergeUpdate(tells))
	if !m.dialer.awaitsNewcomers() {
		t.Error("it does not await the one that it was told of")
	}
	if at := netip.MustParseAddrPort("127.0.0.1:9006"); m.dialer.hasMetSince(at, time.Time{}) {
		t.Error("it takes the one that it was told of for one that gossips")
	}
	now = now.Add(newcomerTime * m.cfg.ProbeInterval)
	if m.dialer.awaitsNewcomers() {
		t.Errorf("it still awaits it after %v", newcomerTime*m.cfg.ProbeInterval)
	}
	now = now.Add(-newcomerTime * m.cfg.ProbeInterval)
	m.hears("6", info{Cluster: m.Snapshot().ClusterID}, now)
	at := netip.MustParseAddrPort("127.0.0.1:9006")
	if m.dialer.awaitsNewcomers() || !m.dialer.hasMetSince(at, now.Add(-time.Second)) {
		t.Error("it awaits the one that it hears")
	}
	if m.dialer.hasMetSince(at, now.Add(time.Second)) {
		t.Error("it takes the one that it has heard for long for one that it met since")
	}
}

func TestNodeWithSeedsPromotesNoLearnerBeforeItHasSettled(t *testing.T) {
	m, _ := alone(t, "127.0.0.1:9009")
	must(t, m.joiner.bootstrap(formation.Decision{Founders: 1}))
	m.SetSynced(true)
	m.cfg.Link = pinged(nodeID("6"))
	learner := info{Cluster: m.Snapshot().ClusterID, Synced: true}
	m.hears("6", learner, time.Now())
	m.enrollLearners()
	var work pendingWork
	counts := func() bool {
		m.keeper.maintainRoster(t.Context(), &work)
		member, _ := m.Snapshot().Member(nodeID("6"))
		return member.Counted
	}
	if counts() {
		t.Errorf("a learner counts before the founder has settled")
	}
	m.update(func() { m.bootstrappedAt = time.Now().Add(-m.cfg.SettleFor) })
	if !counts() {
		t.Errorf("a learner does not count after the founder has settled")
	}
	m, _ = alone(t)
	m.cfg.Link = pinged(nodeID("6"))
	m.SetSynced(true)
	m.hears("6", info{Cluster: m.Snapshot().ClusterID, Synced: true}, time.Now())
	m.enrollLearners()
	if !counts() {
		t.Errorf("a founder without seeds waits")
	}
}

// secondInLine returns node 5 as a member after node 4, which is to promote node 6.
func secondInLine(t *testing.T, link Link) *Membership {
	m, _ := alone(t)
	m.cfg.Link = link
	addMembers(t, m, "4")
	m.SetSynced(true)
	m.hears("4", info{Cluster: m.Snapshot().ClusterID, Counted: true, Synced: true}, time.Now())
	m.hears("6", info{Cluster: m.Snapshot().ClusterID, Synced: true}, time.Now())
	m.enrollLearners()
	return m
}

// When fifty nodes join, there is work for longer than the second member waits for the first, and
// competing proposers delay each other.
func TestMemberDoesNotCompeteWhileAnotherMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := secondInLine(t, pinged(nodeID("6")))
		var work pendingWork
		long := time.Now().Add(-time.Hour)
		if m.keeper.maintainRoster(t.Context(), &work); work.since.IsZero() {
			t.Fatal("there is nothing to do")
		}
		work.since = long
		if m.keeper.maintainRoster(t.Context(), &work); !work.since.Equal(long) {
			t.Errorf("nobody made anything of it, and it is forgotten since when")
		}
		addMembers(t, m, "7")
		if m.keeper.maintainRoster(t.Context(), &work); work.since.Equal(long) || work.since.IsZero() {
			t.Errorf("the roster changed, and there is something to do since %v, want since now", work.since)
		}
	})
}

// When many nodes join, all members would otherwise ping the next newcomer all the time.
func TestMemberPingsNewcomersOnlyWhenItIsItsTurn(t *testing.T) {
	count := &counter{Link: pinged(nodeID("6"))}
	m := secondInLine(t, count)
	var work pendingWork
	for range 10 {
		m.keeper.maintainRoster(t.Context(), &work)
	}
	if count.asked > 1 || work.since.IsZero() {
		t.Errorf("asked %d times, with work since %v, want once", count.asked, work.since)
	}
	work.since = work.since.Add(-time.Hour)
	before := count.asked
	ended, end := context.WithCancel(t.Context()) // so that it does not continue until node 4 answers
	end()
	if m.keeper.maintainRoster(ended, &work); count.asked == before {
		t.Error("it asks nobody when it is to act")
	}
}

// A proposer may use the same ballot for two bases.
func TestPrepareMessageIsNotReusedForAnotherRoster(t *testing.T) {
	m, _ := alone(t)
	record := &recorder{}
	m.cfg.Link = record
	m.hears("6", info{Cluster: m.Snapshot().ClusterID}, time.Now())
	for _, base := range []string{"one", "one", "two"} {
		ask := roster.Message{Base: base, Ballot: roster.Ballot{Round: 1, Node: nodeID("5")}}
		if _, err := m.proposer.prepareProposal(ask)(t.Context(), nodeID("6")); err == nil {
			t.Fatal("sent")
		}
	}
	if len(record.sent) != 3 || record.sent[0] != record.sent[1] || !strings.Contains(record.sent[2], `"two"`) {
		t.Errorf("got %q, want twice what is about one and then what is about two", record.sent)
	}
}

// Gossip takes some seconds to notice a death. If a dead node were promoted, the cluster could lose
// its majority.
func TestUnresponsiveLearnerIsNotPromoted(t *testing.T) {
	m, _ := alone(t)
	m.SetSynced(true)
	m.hears("6", info{Cluster: m.Snapshot().ClusterID, Synced: true}, time.Now())
	m.enrollLearners()
	for link, want := range map[Link]bool{nobody{}: false, pinged(nodeID("6")): true} {
		m.cfg.Link = link
		if change, got := m.keeper.nextPromotion(t.Context(), m.ledger.Roster()); got != want {
			t.Errorf("with %#v: got %+v, %v, want %v", link, change, got, want)
		}
	}
}

// Otherwise it would be promoted before it has pulled anything there.
func TestNodeIsNotSyncedAfterItHasChangedItsCluster(t *testing.T) {
	m, _ := alone(t)
	m.SetSynced(true)
	must(t, m.ledger.Join(m.ledger.Roster(), roster.Roster{Cluster: nodeID("c"), Added: []string{nodeID("4")}}))
	if self, _ := m.Snapshot().Member(nodeID("5")); self.Synced || m.published.Synced {
		t.Errorf("a learner in a cluster of which it has nothing yet: synced %v, tells %v", self.Synced, m.published.Synced)
	}
}

// Its promise would let the next promotion start. If a member has just failed, that change cannot finish without the
// new member, which in turn cannot catch up from enough nodes of the proposed roster.
func TestNewMemberVotesOnlyAfterItHasCaughtUpAsAMember(t *testing.T) {
	m, _ := alone(t, "127.0.0.1:9006")
	before := roster.New(nodeID("6"))
	must(t, m.ledger.Join(roster.Roster{}, before))
	m.SetSynced(true)
	promoted, err := before.With(roster.Change{Add: m.cfg.ID})
	must(t, err)
	prepare, err := json.Marshal(message{Agree: &roster.Message{
		From:   roster.Knowledge{Roster: promoted},
		Base:   promoted.Hash(),
		Ballot: roster.Ballot{Round: 1, Node: nodeID("6")},
	}})
	must(t, err)
	proposer := Hello{ID: nodeID("6"), ClusterID: before.Cluster, Protocol: Protocol}
	if reply, err := m.HandleMessage(t.Context(), proposer, prepare); !errors.Is(err, ErrNotSynced) {
		t.Fatalf("synced as a learner: got %s, %v; want %v", reply, err, ErrNotSynced)
	}
	must(t, m.ledger.Merge(roster.Knowledge{Roster: promoted}))
	m.SetSynced(true)
	reply, err := m.HandleMessage(t.Context(), proposer, prepare)
	must(t, err)
	var decoded response
	must(t, json.Unmarshal(reply, &decoded))
	if !decoded.Agree.OK {
		t.Errorf("synced as a member: got %s, want a promise", reply)
	}
}

// A snapshot may be built before the ledger has invoked its callback for a new roster. The callback
// must not reset a flag that the caller has set because of that snapshot.
func TestSnapshotUsesOneRoster(t *testing.T) {
	m, _ := alone(t, "127.0.0.1:9009")
	var err error
	if m.ledger, err = roster.Open(roster.Config{Self: m.cfg.ID, Save: func([]byte) error { return nil }}); err != nil {
		t.Fatal(err)
	}
	self := func() Member {
		member, _ := m.Snapshot().Member(m.cfg.ID)
		return member
	}
	own := roster.New(m.cfg.ID)
	must(t, m.ledger.Join(roster.Roster{}, own))
	if got := self(); !got.Counted || got.Synced {
		t.Errorf("founded: got %+v, want it to count and not synced", got)
	}
	m.SetSynced(true)
	if got := self(); !got.Synced {
		t.Errorf("synced as a member: got %+v", got)
	}
	must(t, m.ledger.Join(own, roster.Roster{Cluster: nodeID("c"), Added: []string{nodeID("4")}}))
	if got := self(); got.Counted || got.Synced {
		t.Errorf("a learner elsewhere: got %+v, want it neither to count nor synced", got)
	}
}

// Otherwise two new members could wait for each other's data forever.
func TestLearnerCountsOnlyOnceAMajorityIsLiveAndSynced(t *testing.T) {
	for members, want := range map[string]bool{ // in the roster; upper case for live and synced ones
		"A": true, "a": false, "AB": true, "Ab": false, "ABc": true, "Abc": false, "ABCd": true, "ABcd": false,
	} {
		s, r := new(Snapshot), roster.Roster{}
		for i, c := range members {
			id := nodeID(fmt.Sprint(i))
			if i == 0 {
				r = roster.New(id)
			} else {
				var err error
				if r, err = r.With(roster.Change{Add: id}); err != nil {
					t.Fatal(err)
				}
			}
			s.Members = append(s.Members, Member{ID: id, Counted: true, Live: c < 'a' || i%2 == 0, Synced: c < 'a' || i%2 == 1})
		}
		// A learner does not count.
		s.Members = append(s.Members, Member{ID: nodeID("9"), Live: true, Synced: true})
		slices.SortFunc(s.Members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
		if got := r.HasMajority(s.isServing); got != want {
			t.Errorf("%s: got %v, want %v", members, got, want)
		}
	}
}

func TestNeighbourWithBlockedPacketsIsReported(t *testing.T) {
	m, _ := alone(t)
	long := time.Now().Add(-time.Hour)
	silent := func(digit string) *peer {
		addMembers(t, m, digit)
		m.hears(digit, info{Protocol: Protocol, Address: "127.0.0.1:900" + digit}, long)
		return m.peers[nodeID(digit)]
	}
	silent("1")
	silent("2").ackedAt = time.Now()
	silent("3").unresponsive = true // it does not answer at all
	silent("4").gossiping = false
	silent("6").metAt = time.Now()
	silent("7").markRecovered() // it was paused
	blocked := func() (ids string) {
		for _, n := range m.Neighbours() {
			if n.UDPBlocked {
				ids += n.ID[:1]
			}
		}
		return ids
	}
	if got := blocked(); got != "1" {
		t.Errorf("got %q, want 1, which answers requests alone", got)
	}
	m.peers[nodeID("1")].ackedAt = time.Now()
	if got := blocked(); got != "" {
		t.Errorf("a packet was answered: got %q, want none", got)
	}
	m.peers[nodeID("1")].ackedAt = long
	m.detectPause(time.Now())
	if got := blocked(); got != "1" {
		t.Errorf("after an ordinary round: got %q, want 1", got)
	}
	m.detectPause(long)
	if got := blocked(); got != "" {
		t.Errorf("after a pause of this process: got %q, want none", got)
	}
}

// A node with data that is configured to join gets a new id. Others must not look for the old one
// at its address.
func TestNeighboursListANodeWithANewIDOnce(t *testing.T) {
	m, _ := alone(t)
	for i, digit := range []string{"1", "2"} {
		m.hears(digit, info{Discovering: true, Address: "127.0.0.1:9009", At: int64(i + 1)}, time.Now())
	}
	ids := func() (ids []string) {
		for _, n := range m.Neighbours() {
			ids = append(ids, n.ID[:1])
		}
		slices.Sort(ids)
		return ids
	}
	if got := ids(); !slices.Equal(got, []string{"2"}) {
		t.Errorf("got %v, want the one that spoke last", got)
	}
	addMembers(t, m, "1")
	if got := ids(); !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("the first one is a member: got %v, want both, since two claim one address", got)
	}
}

// The member may have refuted a suspicion while it was partitioned. Those packets are lost, and it
// does not repeat the refutation.
func TestUnresponsiveMemberIsDialedOnceItResponds(t *testing.T) {
	m, _ := alone(t)
	tr, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0"})
	must(t, err)
	defer tr.Close()
	m.cfg.Transport = tr
	for _, digit := range []string{"1", "2"} {
		addMembers(t, m, digit)
		m.hears(digit, info{Counted: true}, time.Now())
	}
	dialed := func() string {
		targets := m.dialer.dialTargets(t.Context())
		return fmt.Sprint(targets.all)
	}
	if got := dialed(); got != "[]" {
		t.Errorf("all gossip and answer: dials %s, want nobody", got)
	}
	m.Failed(nodeID("1"), time.Now(), errors.New("no answer"))
	if got := dialed(); got != "[]" {
		t.Errorf("one is silent: dials %s, want nobody", got)
	}
	m.Responded(nodeID("1"))
	m.Responded(nodeID("2"))
	if got, want := dialed(), "[127.0.0.1:9001]"; got != want {
		t.Errorf("it answers again: dials %s, want %s", got, want)
	}
	if got := dialed(); got != "[]" {
		t.Errorf("it was dialed: dials %s, want nobody", got)
	}
}

func TestGhostRemovalTakesOnlyOfflineLearners(t *testing.T) {
	m, _ := alone(t)
	for digit, c := range map[string]struct {
		peer peer
		want bool
	}{
		"1": {peer{gossiping: true}, false},
		"2": {peer{gossiping: true, unresponsive: true}, false}, // it is slow
		"3": {peer{}, true},
		"4": {peer{gossiping: true, info: info{Stopped: true}}, true},
	} {
		c.peer.info.Name, c.peer.info.Address = m.cfg.Name, "127.0.0.1:900"+digit
		c.peer.info.Protocol = Protocol
		must(t, m.Enroll(nodeID(digit)))
		m.update(func() { m.peers[nodeID(digit)] = &c.peer })
		change, found := m.keeper.nextGhostRemoval(t.Context(), m.ledger.Roster())
		if found != c.want || found && change != (roster.Change{Remove: nodeID(digit)}) {
			t.Errorf("%+v: got %+v, %v, want %v", c.peer, change, found, c.want)
		}
		m.update(func() { m.peers[nodeID(digit)].info.Name = "other" })
	}
}

// A machine that is wiped just before its node is promoted leaves a member that never returns. A
// member is kept, however, if another node has only its name or only its address.
func TestGhostRemovalTakesAMemberWhoseNameAndAddressAreReused(t *testing.T) {
	for name, c := range map[string]struct {
		name, address string // of the member that is gone
		link          Link
		want          bool
	}{
		"same name and address": {"node-5", "127.0.0.1:9005", nobody{}, true},
		"same, but it answers":  {"node-5", "127.0.0.1:9005", pinged(nodeID("6")), false},
		"same name":             {"node-5", "127.0.0.1:9006", nobody{}, false},
		"same address":          {"node-6", "127.0.0.1:9005", nobody{}, false},
	} {
		m, _ := alone(t)
		m.cfg.Link = c.link
		addMembers(t, m, "6")
		m.update(func() {
			m.peers[nodeID("6")] = &peer{info: info{Protocol: Protocol, Name: c.name, Address: c.address, Counted: true}}
		})
		change, got := m.keeper.nextGhostRemoval(t.Context(), m.ledger.Roster())
		if got != c.want || got && change != (roster.Change{Remove: nodeID("6")}) {
			t.Errorf("%s: got %+v, %v, want %v", name, change, got, c.want)
		}
		m.update(func() { m.peers[nodeID("6")].gossiping = true })
		if change, got := m.keeper.nextGhostRemoval(t.Context(), m.ledger.Roster()); got {
			t.Errorf("%s, and gossiping: got %+v, want nothing", name, change)
		}
	}
}

// Such a learner has no name or address by which another node could replace it.
func TestGhostRemovalTakesAnAnonymousLearnerAfterATimeout(t *testing.T) {
	m, _ := alone(t)
	now := time.Now()
	m.cfg.Now = func() time.Time { return now }
	must(t, m.Enroll(nodeID("6")))
	m.Snapshot() // as runEnrollment does at once
	wait := anonymousFor * m.cfg.ProbeInterval
	for after, want := range map[time.Duration]bool{0: false, wait - 1: false, wait: true} {
		m.cfg.Now = func() time.Time { return now.Add(after) }
		change, got := m.keeper.nextGhostRemoval(t.Context(), m.ledger.Roster())
		if got != want || got && change != (roster.Change{Remove: nodeID("6")}) {
			t.Errorf("after %v: got %+v, %v, want %v", after, change, got, want)
		}
	}
	m.hears("6", info{Cluster: m.Snapshot().ClusterID}, now)
	m.update(func() { m.peers[nodeID("6")].gossiping = false })
	if change, got := m.keeper.nextGhostRemoval(t.Context(), m.ledger.Roster()); got {
		t.Errorf("its name is known now: got %+v, want nothing", change)
	}
}

// Time during which this node was stopped or suspended does not count as downtime of other nodes.
func TestAbsenceCountsOnlyWhileThisNodeRuns(t *testing.T) {
	m, _ := alone(t)
	m.cfg.LearnerTime = 24 * time.Hour
	six, began := nodeID("6"), time.Now()
	gone := map[string]bool{six: true}
	steps := []struct {
		at   time.Duration // time since the first call in this process
		gone map[string]bool
		want time.Duration
	}{
		{0, gone, 0},
		{2 * time.Hour, gone, 2 * time.Hour},
		{3 * time.Hour, gone, 3 * time.Hour},
		// Too small a change to be saved.
		{3*time.Hour + time.Minute, gone, 3*time.Hour + time.Minute},
	}
	for _, s := range steps {
		if save := m.keeper.addAbsence(s.gone, began.Add(s.at)); save != nil {
			b, err := json.Marshal(save)
			must(t, errors.Join(err, m.cfg.Storage.SaveState(absencesState, b)))
		}
		if got := m.keeper.absentFor(six); got != s.want {
			t.Errorf("after %v: got %v, want %v", s.at, got, s.want)
		}
	}
	m.keeper.loadAbsences()
	m.keeper.absences.updated = time.Time{}
	m.keeper.addAbsence(gone, began.Add(1000*time.Hour))
	if got, want := m.keeper.absentFor(six), 3*time.Hour; got != want {
		t.Errorf("after a restart: got %v, want %v", got, want)
	}
	m.keeper.addAbsence(nil, began.Add(1001*time.Hour))
	m.keeper.addAbsence(gone, began.Add(1002*time.Hour))
	if got, want := m.keeper.absentFor(six), time.Hour; got != want {
		t.Errorf("it was back meanwhile: got %v, want %v", got, want)
	}
}

// A node that removed itself gossips with no cluster. It must not look for another one while it
// informs the others.
func TestRemovedNodeJoinsNoOtherCluster(t *testing.T) {
	m, _ := alone(t, "127.0.0.1:9009")
	r := roster.Roster{Cluster: nodeID("c"), Added: []string{nodeID("4"), nodeID("5")}, Removed: []string{nodeID("5")}}
	m.exit.leaving.Store(true)
	must(t, m.ledger.Join(roster.Roster{}, r))
	m.hears("6", info{Cluster: nodeID("d"), Counted: true}, time.Now())
	if hosts := m.joiner.currentDecision().Hosts; len(hosts) != 0 {
		t.Errorf("it would join %v", hosts)
	}
}

// TestBurstOfChangesCausesOneSnapshot limits the cost when many nodes join: each of them changes something
// for all others.
func TestBurstOfChangesCausesOneSnapshot(t *testing.T) {
	m, _ := alone(t)
	before := m.Snapshot()
	for _, digit := range []string{"1", "2", "3", "4"} {
		m.hears(digit, info{Cluster: m.Snapshot().ClusterID}, time.Now())
	}
	m.SetSynced(true)
	if m.cached.Load().snapshot == before {
		t.Error("Snapshot was asked for, and none was made")
	}
	quiet := m.cached.Load().snapshot
	m.SetDraining(true)
	m.SetDraining(false)
	if got := m.cached.Load().snapshot; got != quiet {
		t.Error("a snapshot was made that nobody asked for")
	}
	after := m.Snapshot()
	if self, _ := after.Member(m.cfg.ID); !self.Synced || after == quiet {
		t.Errorf("got %+v, want what the calls have changed", self)
	}
	if m.Snapshot() != after {
		t.Error("a snapshot was made though nothing had changed")
	}
	must(t, m.Enroll(nodeID("9")))
	if _, known := m.Snapshot().Member(nodeID("9")); !known {
		t.Error("who was enrolled is not shown when the call returns")
	}
}

// TestKnownInfosAreNotDecodedAgain is about updates that nodes send each other all the time.
func TestKnownInfosAreNotDecodedAgain(t *testing.T) {
	m, _ := alone(t)
	must(t, m.Enroll(nodeID("6")))
	said := info{Protocol: Protocol, Name: "node-6", Address: "127.0.0.1:9006", At: 2}
	tell := func(i info) { m.mergeInfos(encodeInfos(map[string]info{nodeID("6"): i})) }
	tell(said)
	known := m.Snapshot()
	tell(said)
	said.At, said.Name = 1, "node-old"
	tell(said)
	if m.Snapshot() != known {
		t.Error("news that are none made a snapshot")
	}
	said.At, said.Name = 3, "node-new"
	tell(said)
	if six, _ := m.Snapshot().Member(nodeID("6")); six.Name != "node-new" {
		t.Errorf("got %q, want what was said last", six.Name)
	}
}

// No later info could replace one with a timestamp in the far future.
func TestInfosFromTheFarFutureAreRefused(t *testing.T) {
	m, _ := alone(t)
	must(t, m.Enroll(nodeID("6")))
	now := time.Now()
	m.cfg.Now = func() time.Time { return now }
	said := info{Protocol: Protocol, Name: "node-6", Address: "127.0.0.1:9006", Cluster: m.Snapshot().ClusterID}
	heard := func(digit string, at int64) bool {
		said.At = at
		m.mergeInfos(encodeInfos(map[string]info{nodeID(digit): said}))
		if digit == "5" {
			return m.lastInfoAt > at // the time of its next statement
		}
		p := m.peers[nodeID(digit)]
		return p != nil && p.info.At == at
	}
	for _, digit := range []string{"5", "6"} {
		for _, at := range []int64{1<<63 - 1, now.AddDate(101, 0, 0).UnixNano()} {
			if heard(digit, at) {
				t.Errorf("node %s: what was said at %d is taken", digit, at)
			}
		}
		for _, at := range []int64{now.Add(time.Hour).UnixNano(), now.AddDate(30, 0, 0).UnixNano()} {
			if !heard(digit, at) {
				t.Errorf("node %s: what was said at %d is not taken", digit, at)
			}
		}
	}
	said.At = 1<<63 - 1
	if err := (gossipDelegate{m}).NotifyAlive(&memberlist.Node{Name: nodeID("7"), Meta: said.encode()}); err == nil {
		t.Error("by gossip it is taken")
	}
	b, err := json.Marshal(message{Self: &said})
	must(t, err)
	if _, err := m.HandleMessage(t.Context(), Hello{ID: nodeID("6"), Address: said.Address, Origin: 6}, b); err == nil {
		t.Error("as last words it is taken")
	}
}

// New nodes are enrolled in one batch, so an invalid one would block all others.
func TestInvalidNodeIDInGossipKeepsNoNodeOut(t *testing.T) {
	m, _ := alone(t)
	said := info{Protocol: Protocol, Name: "node", Address: "127.0.0.1:9006", Cluster: m.Snapshot().ClusterID, At: 1}
	for _, name := range []string{"", "x", nodeID("A"), nodeID("6")} {
		node := &memberlist.Node{Name: name, Meta: said.encode()}
		if err := (gossipDelegate{m}).NotifyAlive(node); (err == nil) != (name == nodeID("6")) {
			t.Errorf("alive %q: got %v", name, err)
		}
		gossipDelegate{m}.handleNode(node, true)
	}
	m.enrollLearners()
	if six, known := m.Snapshot().Member(nodeID("6")); !known || !six.Enrolled || len(m.peers) != 1 {
		t.Errorf("got %+v and %d peers, want node 6 enrolled and nobody else known", six, len(m.peers))
	}
}

func TestOnlyManyNewcomersCauseAnotherRound(t *testing.T) {
	m, _ := alone(t)
	at := func(digits []string, met time.Time) bool {
		for _, digit := range digits {
			m.hears(digit, info{Cluster: m.Snapshot().ClusterID, Address: "127.0.0.1:900" + digit}, met)
		}
		address, crowded := m.recentJoiners()
		if validAddress(address) != nil {
			t.Errorf("got %q, want the address of one that gossips", address)
		}
		return crowded
	}
	now := time.Now()
	if at([]string{"1", "2", "3", "4"}, now) {
		t.Error("four that come are a crowd")
	}
	if !at([]string{"6"}, now) {
		t.Error("five that come are no crowd")
	}
	if at([]string{"1"}, now.Add(-2*m.cfg.ProbeInterval)) {
		t.Error("five of whom one came long ago are a crowd")
	}
}

// Otherwise the others would not know until the next change, and a member that has caught up would
// count for no read.
func TestDroppedBroadcastIsRepeated(t *testing.T) {
	m, _ := alone(t)
	ctx, end := context.WithCancel(t.Context())
	told := make(chan struct{})
	var published sync.WaitGroup
	defer published.Wait()
	defer end()
	published.Go(func() {
		m.runPublisher(ctx, func(time.Duration) error {
			select {
			case told <- struct{}{}:
			case <-ctx.Done():
			}
			return errors.New("dropped")
		})
	})
	m.SetDraining(true)
	for range 3 {
		select {
		case <-told:
		case <-time.After(20 * time.Second):
			t.Fatal("it was not told again")
		}
	}
}

// When many nodes have updates, draining the gossip queue takes longer than the timeout. If every
// node retried, the queue would never empty.
func TestQueuedBroadcastIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := alone(t)
		ctx, end := context.WithCancel(t.Context())
		// Merge this change with the one from startup, so that there is only one update.
		m.SetDraining(true)
		times := 0
		var published sync.WaitGroup
		published.Go(func() {
			m.runPublisher(ctx, func(timeout time.Duration) error {
				times++
				// Memberlist has accepted it.
				gossipDelegate{m}.handleNode(&memberlist.Node{Name: m.cfg.ID, Meta: gossipDelegate{m}.NodeMeta(0)}, true)
				time.Sleep(timeout)
				return errors.New("timeout waiting for update broadcast")
			})
		})
		time.Sleep(time.Minute)
		end()
		published.Wait()
		if times != 1 {
			t.Errorf("told %d times, want once", times)
		}
	})
}

func TestSuspicionIsForwardedOnceAndChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := alone(t)
		var asked []string
		m.cfg.OnSuspicion = func(id string) { asked = append(asked, id) }
		for _, digit := range []string{"6", "7"} {
			m.hears(digit, info{Cluster: m.Snapshot().ClusterID}, time.Now())
		}
		m.enrollLearners()
		told := func() (messages []string) {
			for {
				sent := gossipDelegate{m}.GetBroadcasts(2, 1000)
				if len(sent) == 0 {
					slices.Sort(messages)
					return slices.Compact(messages)
				}
				for _, b := range sent {
					messages = append(messages, string(b))
				}
			}
		}
		check := func(what string, wantAsked, wantTold []string) {
			t.Helper()
			if got := told(); !slices.Equal(asked, wantAsked) || !slices.Equal(got, wantTold) {
				t.Errorf("%s: asked %q and told %q, want %q and %q", what, asked, got, wantAsked, wantTold)
			}
			asked = nil
		}
		six, seven := nodeID("6"), nodeID("7")
		for _, b := range []string{"", "d", "x" + six, "d" + nodeID("8"), "d" + m.cfg.ID} {
			gossipDelegate{m}.NotifyMsg([]byte(b))
		}
		check("nonsense, strangers and itself", nil, nil)
		gossipDelegate{m}.NotifyMsg([]byte("d" + six))
		gossipDelegate{m}.NotifyMsg([]byte("d" + six))
		check("heard twice", []string{six}, []string{"d" + six})
		m.Failed(six, time.Now(), errors.New("refused"))
		check("found out after that", nil, nil)
		m.Failed(seven, time.Now(), errors.New("refused"))
		check("found out first", nil, []string{"d" + seven})
		gossipDelegate{m}.NotifyMsg([]byte("d" + seven))
		check("heard after that", nil, nil)
		time.Sleep(suspicionPeriod * m.cfg.ProbeInterval)
		m.Responded(six)
		gossipDelegate{m}.NotifyMsg([]byte("d" + six))
		check("heard again, later", []string{six}, []string{"d" + six})
	})
}

// memberlist fetches queued suspicions while it holds its own lock, so the queue must not wait for
// that lock or for this package's.
func TestSuspicionsAreSentWithoutLocks(t *testing.T) {
	m, _ := alone(t)
	m.hears("6", info{Cluster: m.Snapshot().ClusterID}, time.Now())
	m.Snapshot()
	m.broadcastSuspicion(nodeID("6"))
	m.mu.Lock()
	defer m.mu.Unlock()
	sent := make(chan [][]byte)
	go func() { sent <- gossipDelegate{m}.GetBroadcasts(2, 1000) }()
	select {
	case got := <-sent:
		if len(got) != 1 {
			t.Errorf("got %q, want one doubt", got)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("it waits for a lock")
	}
}

// memberlist exchanges its state with nodes that it considers alive, which is wrong for some
// seconds after their death.
func TestGossipIsNotSentToANodeAtAReusedAddress(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	m, _ := alone(t)
	for meant, link := range map[string]Link{nodeID("6"): pinged(nodeID("6")), nodeID("7"): pinged(nodeID("6")), nodeID("8"): nobody{}, "": pinged(nodeID("6"))} {
		m.cfg.Link = link
		v := &gossipSession{link: m.cfg.Link}
		v.Transport, err = transport.Listen(transport.Config{Bind: "127.0.0.1:0"})
		must(t, err)
		conn, err := v.DialAddressTimeout(memberlist.Address{Addr: listener.Addr().String(), Name: meant}, time.Second)
		if stranger := meant == nodeID("7"); errors.Is(err, errUnexpectedNode) != stranger || (err != nil) != stranger {
			t.Errorf("node %q is meant: got %v", meant, err)
		}
		if conn != nil {
			conn.Close()
		}
		v.Transport.(*transport.Transport).Close()
	}
}

func TestSeedIsDialedWhereThisNodeCanGossip(t *testing.T) {
	for _, row := range []struct {
		own, other string
		want       bool
	}{
		{"127.0.0.1", "127.0.0.1", true},
		{"127.0.0.1", "::1", false}, // localhost stands for both
		{"0.0.0.0", "2001:db8::1", false},
		{"::", "10.0.0.1", true},
		{"::", "::1", true},
		{"::1", "127.0.0.1", false},
	} {
		if got := canConnect(netip.MustParseAddr(row.own), netip.MustParseAddr(row.other)); got != row.want {
			t.Errorf("from %s to %s: got %v, want %v", row.own, row.other, got, row.want)
		}
	}
}

package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership/advertise"
	"github.com/protocol7/snakes/membership/roster"
)

// Membership is one node's view of the cluster and its part in it. All methods are safe for
// concurrent use.
type Membership struct {
	cfg    Config
	logger hclog.Logger
	ledger *roster.Ledger

	cached atomic.Pointer[cachedSnapshot]
	// stale is set when something besides the ledger may have changed since cached was made.
	stale atomic.Bool
	// address is where others reach this node. New sets it, and then runDiscovery.
	address atomic.Pointer[advertise.Address]
	session atomic.Pointer[gossipSession] // nil before Start
	keyring *memberlist.Keyring           // nil if gossip is not encrypted
	// gossipLock is held while session is replaced or ends, and during UpdateNode.
	gossipLock chanLock
	// hasMoved is set when session was replaced and its peers have not been dialed yet. Only
	// runDiscovery uses it.
	hasMoved bool
	// nearby is the last result of Config.Nearby since this node stopped discovering, and nearbyAt is
	// its time. Only runDiscovery uses them.
	nearby       []netip.AddrPort
	nearbyAt     time.Time
	keyringMu    sync.Mutex // held while keyring changes
	measurements measurements
	gossipedAt   atomic.Int64 // info.At of this node as gossip has it

	// mu guards the fields below. It is never held while calling memberlist, which calls back with
	// its own lock held.
	mu        sync.Mutex
	self      info
	published info // self as of when it last got a new time
	// Invariant: lastInfoAt is at least the At of every info of this node that others have.
	lastInfoAt     int64
	peers          map[string]*peer // by id, without this node
	states         map[string]stateEntry
	stateChanges   []stateChange // to be logged
	encodedState   encodedUpdate // the last result of State
	suspicions     suspicions
	joinable       joinableClusters
	bootstrappedAt time.Time // when this process bootstrapped a cluster; zero if it did not
	admittedAt     time.Time // see Snapshot.Admitted
	isAnnouncing   bool      // see Snapshot.Announcing
	waiting        string    // see Snapshot.Waiting
	foreign        []string  // see Snapshot.Foreign
	// foreignContacts has the recent contacts with foreign nodes, by address.
	foreignContacts map[string]foreignContact
	// idKeptAt is the address of the process that keeps the id of this node, or "". It is saved as
	// the address of the node with this id, so that this machine finds the cluster as a new node.
	idKeptAt string

	roster        roster.Roster // the roster in force, as of the last applyRoster
	infoChanges   uint64        // counts changes of any info
	rosterChanges uint64

	// previousMembers are the other members of the cluster that this node was in before its data
	// was archived: the node must get back to them. It may be empty; it is nil for a node that
	// never was in a cluster. Set by New.
	previousMembers map[string]info
	// wasAlone reports whether the data counted no other member when this process began, and the
	// node had not been removed from a cluster. Set by New.
	wasAlone bool
	// savedOthers are the other members and learners that were saved last, as long as there were
	// any.
	savedOthers map[string]info
	absences    absences

	// Each of these channels wakes one goroutine.
	maintainSignal, publishSignal, discoverSignal, enrollSignal, forgetSignal chan struct{}

	discovered chan struct{} // closed when runDiscovery has dialed every address once
	rounds     atomic.Uint64 // of runMaintenance
	fatal      chan error
	// isEnding is set after a fatal error: this process no longer speaks for its node id.
	isEnding atomic.Bool
	// claimLock is held from when this process determines its claim until it has given way, if it
	// does. So it sends no claim for which the other process gives way, too.
	claimLock sync.Mutex
	started   atomic.Bool
	stop      context.CancelFunc
	stopOnce  func()
	loops     sync.WaitGroup
	leaveLock chanLock // held by Leave
	// leaving is set while Leave runs, which will report that this node was removed.
	leaving atomic.Bool
	// isRemovalKnown is set when another node knows that this one was removed.
	isRemovalKnown atomic.Bool
	loggedWarnings sync.Map // see warnOnce
	// joinProblem is why no node was reached in the last round of dialing, or a nil error.
	joinProblem atomic.Pointer[error]
	silentSeeds atomic.Pointer[silentAddresses] // of the last round; nil before the first
	createdAt   time.Time                       // when New was called
	startedAt   time.Time                       // when Start was called
}

// peer is what this node knows about another one: what it said, when it was last heard by which
// way, and what shows that it may be gone. Whether it is there follows from this record alone.
type peer struct {
	info info
	// raw is the encoded form of info.
	raw string
	// origin is that of the process that sent the last request.
	origin uint64

	// metAt is when the node last began to gossip, ackedAt when it last answered a packet, and
	// requestedAt when it last sent a request to this node. recoveredAt is when it last gossiped or
	// answered a request again after it had not.
	metAt, ackedAt, requestedAt, recoveredAt time.Time

	// gossiping reports whether memberlist considers the node alive or suspect.
	gossiping bool
	// unresponsive reports whether the last request got no answer.
	unresponsive bool
	// firstRefusal and lastRefusal are when its address first and last refused a connection, if no
	// request was answered since. presumedDead reports whether that has lasted for so long, and no
	// other node reaches it, that its process must have ended.
	firstRefusal, lastRefusal time.Time
	presumedDead              bool
	// suspectedAt is when a suspicion about the node was last new.
	suspectedAt time.Time
	// mustDial reports whether the node has answered again and has not been dialed since.
	mustDial bool
}

// isUDPBlocked reports whether a node answers requests, but no packets, in a cluster of n nodes.
// Such a node is still found, but its failures are noticed late, and others may consider it dead.
func (p *peer) isUDPBlocked(n int, probeInterval time.Duration) bool {
	patience := time.Duration(5*n) * probeInterval
	return p.gossiping && !p.unresponsive && time.Since(p.metAt) > patience && time.Since(p.ackedAt) > patience
}

// peerOf returns a copy of what this node knows about another one, and whether that is anything.
func (m *Membership) peerOf(id string) (p peer, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[id]; p != nil {
		return *p, true
	}
	return peer{}, false
}

// knowsAny reports whether is returns true for any other node.
func (m *Membership) knowsAny(is func(id string, p *peer) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, p := range m.peers {
		if is(id, p) {
			return true
		}
	}
	return false
}

// New returns the membership of one node with the state in its storage. It starts no goroutine and
// sends nothing before Start.
//
// A node without a roster and without seeds bootstraps a cluster, unless its storage has members,
// even if only itself. Such a node was in a cluster before and bootstraps none, with or without
// seeds; it uses the addresses of these members as additional seeds.
//
// New returns ErrRemoved if the cluster has removed this node, and ErrOtherName if the data belongs
// to a cluster of another name.
func New(cfg Config) (*Membership, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	m := &Membership{
		cfg: cfg, logger: cfg.Logger.Named("membership"),
		self:  info{Name: cfg.Name, Version: cfg.Version, Protocol: Protocol},
		peers: make(map[string]*peer), states: make(map[string]stateEntry),
		maintainSignal: make(chan struct{}, 1), publishSignal: make(chan struct{}, 1), discoverSignal: make(chan struct{}, 1), fatal: make(chan error, 1),
		enrollSignal: make(chan struct{}, 1), forgetSignal: make(chan struct{}, 1),
		discovered: make(chan struct{}), gossipLock: make(chanLock, 1), leaveLock: make(chanLock, 1),
		createdAt:       cfg.Now(),
		foreignContacts: make(map[string]foreignContact),
	}
	m.stopOnce = sync.OnceFunc(m.shutDown)
	m.suspicions.queue = memberlist.TransmitLimitedQueue{RetransmitMult: memberlist.DefaultLANConfig().RetransmitMult, NumNodes: m.clusterSize}
	var err error
	if m.keyring, err = newKeyring(cfg.Keys); err != nil {
		return nil, err
	}
	if err := m.openLedger(); err != nil {
		return nil, err
	}
	wasReset, err := m.resetUnusedStandalone()
	if wasReset {
		err = m.openLedger()
	}
	if err != nil {
		return nil, err
	}
	if r := m.ledger.Roster(); r.HasRemoved(cfg.ID) {
		return nil, removalError(r, cfg.ID)
	}
	if err := m.loadMembers(); err != nil {
		return nil, err
	}
	m.loadAbsences()
	place, err := m.findAddress(context.Background())
	if err != nil {
		return nil, fmt.Errorf("determine the address to advertise: %w", err)
	}
	m.address.Store(&place)
	maps.DeleteFunc(m.previousMembers, func(_ string, i info) bool { return i.Address == place.HostPort })
	m.update(func() { m.self.Address = place.HostPort })
	if err := m.checkClusterName(); err != nil {
		return nil, err
	}
	m.wasAlone = len(m.ledger.Roster().Members()) <= 1 && !m.lostCluster()
	if m.ledger.Roster().IsZero() && !cfg.hasSeeds() && !m.lostCluster() {
		if err := m.bootstrap("no seeds were given"); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// openLedger loads the saved roster, if there is one.
func (m *Membership) openLedger() error {
	saved, err := m.cfg.Storage.LoadState(rosterState)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	m.ledger, err = roster.Open(roster.Config{
		Self:    m.cfg.ID,
		Saved:   saved,
		Save:    func(b []byte) error { return m.cfg.Storage.SaveState(rosterState, b) },
		Changed: func() { m.update(func() {}) },
	})
	return err
}

// Snapshot returns the cluster as this node sees it now. It creates a new one only if something has
// changed since the last call.
func (m *Membership) Snapshot() *Snapshot {
	if stale, s := m.stale.Load(), m.cached.Load(); !stale && s != nil && s.changes == m.ledger.Changes() {
		return s.snapshot
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.snapshotLocked()
}

// Fatal delivers the reason why this process must end, if there ever is one: ErrDuplicateID,
// ErrCopy, ErrRemoved or ErrOtherHistory. A successful Leave delivers ErrRemoved, too.
func (m *Membership) Fatal() <-chan error { return m.fatal }

// Discovered is closed once this node has dialed every address it knows, whether or not it found
// any other node.
func (m *Membership) Discovered() <-chan struct{} { return m.discovered }

// Apart returns, for people, why this node may not be in the cluster that it belongs to, or nil.
// For a joining node it is why it could not join. It is also set for a node that is a cluster of
// its own while it looks for another one to join, or while another cluster of the same name looks
// for a member at its address: the node may have been that member, and have lost its data.
func (m *Membership) Apart() error {
	known := m.Snapshot()
	if known.Waiting != "" {
		return fmt.Errorf("no cluster member has been reached yet, and this node does not bootstrap a cluster: %s",
			known.Waiting)
	}
	if !known.Joined() {
		if why := m.joinProblem.Load(); why != nil && *why != nil {
			return fmt.Errorf("no cluster member has been reached yet: %w", *why)
		}
		return errors.New("no cluster member has been reached yet")
	}
	if known.Known() == 1 && m.isAboutToJoin() {
		return errors.New("this node is a single-node cluster and is still looking for the cluster to join")
	}
	if address, found := m.anyForeignNode(); found && known.Known() == 1 {
		return explainForeignNode(address)
	}
	return nil
}

// Rounds returns how many rounds of maintenance this node has made since Start. It grows about
// twice in each Config.ProbeInterval even if nothing happens. If it stops growing, this node hangs,
// because of its disk or a bug.
func (m *Membership) Rounds() uint64 { return m.rounds.Load() }

// Refused reports that another node refused a request of this one. If err is ErrDuplicateID or
// ErrRemoved, wrapped or not, this process must end. Other errors are ignored.
func (m *Membership) Refused(err error) {
	switch {
	case errors.Is(err, ErrRemoved):
		m.isRemovalKnown.Store(true)
		m.endWith(err)
	case errors.Is(err, ErrDuplicateID):
		m.yieldID("", false)
	}
}

func (m *Membership) endWith(err error) {
	if m.leaving.Load() && errors.Is(err, ErrRemoved) {
		return
	}
	m.isEnding.Store(true)
	select {
	case m.fatal <- err:
	default: // one reason is sufficient
	}
}

// SetSynced announces whether this node has all data that it should have, so that it counts for
// reads and may be promoted. It is reset to false when the node becomes a member, or a learner in
// another cluster than that of which it was a member; the caller must then call it again.
func (m *Membership) SetSynced(synced bool) {
	if synced {
		// Before this node may replace another one with its name.
		m.avoidDuplicateName(context.Background())
	}
	// An autoscaler terminates the old machine as soon as this node is ready. By then the other members
	// must know that this node counts for reads.
	announces := synced && m.cfg.ClusterSize > 0
	m.update(func() { m.self.Synced, m.isAnnouncing = synced, announces })
	if announces || synced && m.isNeededForMajority() {
		m.sendOwnInfo()
	}
	if announces {
		m.update(func() { m.isAnnouncing = false })
	}
}

// isNeededForMajority reports whether the other members are no majority without this node. Then
// clients wait until the others know that it is synced, which gossip takes some hundred
// milliseconds to spread.
func (m *Membership) isNeededForMajority() bool {
	s := m.Snapshot()
	others := s.count(func(member *Member) bool {
		return member.ID != m.cfg.ID && member.Counted && member.Live && member.Synced
	})
	self, _ := s.Member(m.cfg.ID)
	return self.Counted && others > 0 && others <= s.Known()/2
}

// SetDraining announces whether other nodes should be preferred, because this one is drained, stops
// or leaves.
func (m *Membership) SetDraining(draining bool) { m.update(func() { m.self.Draining = draining }) }

// SetDisk announces, as one word, why the disk of this node accepts no writes, or "" if it does.
// The caller defines the words.
func (m *Membership) SetDisk(word string) {
	m.mu.Lock()
	same := m.self.Disk == word
	m.mu.Unlock()
	if !same {
		m.update(func() { m.self.Disk = word })
	}
}

// update calls change with the lock held and wakes the goroutines that react to changes. The next
// call of Snapshot shows the result: a burst of changes makes one snapshot.
func (m *Membership) update(change func()) {
	func() {
		m.mu.Lock()
		// Deferred, so that a panic in one request does not block all others for ever.
		defer m.mu.Unlock()
		change()
		m.invalidateSnapshot()
	}()
	for _, loop := range []chan struct{}{m.enrollSignal, m.maintainSignal, m.publishSignal, m.forgetSignal} {
		notify(loop)
	}
}

func notify(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default: // it is signalled already
	}
}

// Failed reports that a request sent to a node at the given time got no answer. The node is not
// live until it answers one. Failed ignores a request that was sent before the node last recovered:
// when a partition heals, old requests may still fail after the first new one succeeded. If the
// node keeps refusing connections, its state becomes failed before gossip notices; see
// failRefusingNodes.
func (m *Membership) Failed(id string, sent time.Time, err error) {
	refused := errors.Is(err, syscall.ECONNREFUSED)
	member, known := m.Snapshot().Member(id)
	if !known || !member.Live && (!refused || member.State == Failed) {
		return
	}
	m.update(func() {
		p, known := m.peers[id]
		if !known || sent.Before(p.recoveredAt) {
			return
		}
		if member.Live {
			m.logger.Debug("member does not respond", "node", member.Name, "id", id, "error", err)
		}
		p.unresponsive = true
		if refused {
			p.lastRefusal = time.Now()
			if p.firstRefusal.IsZero() {
				p.firstRefusal = p.lastRefusal
			}
		}
	})
	if member.Live {
		m.broadcastSuspicion(id)
	}
}

// markRecovered records that a node gossips or answers again.
func (p *peer) markRecovered() {
	p.unresponsive = false
	p.presumedDead = false
	p.firstRefusal = time.Time{}
	p.lastRefusal = time.Time{}
	p.recoveredAt = time.Now()
}

// Answered reports that a node has answered a request. If the node was unresponsive before, it is
// dialed again, even if memberlist considers it alive. While it was cut off, it may have refuted a
// suspicion of its death. It does so only once, and others would declare it dead later.
func (m *Membership) Answered(id string) {
	if member, known := m.Snapshot().Member(id); !known || member.Live {
		return
	}
	m.update(func() {
		if p, known := m.peers[id]; known {
			p.mustDial = p.mustDial || p.unresponsive
			p.markRecovered()
		}
	})
	notify(m.discoverSignal) // it answers, so gossip can reach it again
}

// isSynced reports whether this node has announced that it is synced. A member that runs on an old
// copy of its data has not. It may have promised or accepted something that the copy does not have,
// so that a second roster could follow the one it knows. After it has caught up, it has pulled from
// so many members that one of them took part in every decision.
func (m *Membership) isSynced() bool {
	self, _ := m.Snapshot().Member(m.cfg.ID)
	return self.Synced
}

// Address returns the address of node id.
func (m *Membership) Address(id string) (string, bool) {
	member, known := m.Snapshot().Member(id)
	return member.Address, known && member.Address != ""
}

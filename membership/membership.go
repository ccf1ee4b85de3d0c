package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership/advertise"
	"github.com/protocol7/snakes/membership/internal/formation"
	"github.com/protocol7/snakes/membership/roster"
)

// Membership is one node's view of the cluster, and runs that node's side of the membership
// protocols. All methods are safe for concurrent use.
type Membership struct {
	cfg    Config
	logger hclog.Logger
	ledger *roster.Ledger

	cached atomic.Pointer[cachedSnapshot]
	// stale is set when state outside the ledger may have changed since cached was built.
	stale atomic.Bool
	// address is this node's advertised address. Only New and runDiscovery set it.
	address atomic.Pointer[advertise.Address]
	session atomic.Pointer[gossipSession] // nil before Start
	keyring *memberlist.Keyring           // nil if gossip is not encrypted
	// gossipLock is held while session is replaced or stopped, and during UpdateNode.
	gossipLock chanLock
	// hasMoved is set from when session is replaced until its peers have been dialed again. Only
	// runDiscovery uses it.
	hasMoved bool
	// nearby is the last result of Config.Nearby since this node stopped discovering, and nearbyAt
	// is its time. Only runDiscovery uses them.
	nearby       []netip.AddrPort
	nearbyAt     time.Time
	keyringMu    sync.Mutex // held while keyring changes
	measurements measurements
	gossipedAt   atomic.Int64 // the info.At of this node that memberlist last reported

	// mu guards the fields from self to absences. It is never held during a call to memberlist,
	// which invokes callbacks with its own lock held.
	mu        sync.Mutex
	self      info
	published info // self as of its last timestamp
	// Invariant: lastInfoAt is at least the At of every info of this node that other nodes have.
	lastInfoAt     int64
	peers          map[string]*peer // by id, without this node
	states         map[string]stateEntry
	stateChanges   []stateChange // to be logged
	encodedState   encodedUpdate // the last result of State
	suspicions     suspicions
	joinable       joinableClusters
	bootstrappedAt time.Time          // when this process bootstrapped a cluster; zero if it did not
	resumedAt      time.Time          // see detectPause
	admittedAt     time.Time          // see Snapshot.Admitted
	isAnnouncing   bool               // see Snapshot.Announcing
	isSyncHidden   bool               // this replica is synced but does not announce it; see wouldPromoteReplica
	waiting        string             // see Snapshot.Waiting
	exclusion      error              // see Snapshot.Exclusion
	foreign        []string           // see Snapshot.Foreign
	unjoined       formation.Failures // see formation.Facts.Unjoined
	// foreignContacts has the recent contacts with foreign nodes, by address.
	foreignContacts map[string]foreignContact
	// idKeptAt is the address of the process to which this one has yielded its node id, or "". It
	// is saved as the address of that id, so that this machine can find the cluster as a new node.
	idKeptAt string

	roster        roster.Roster // the roster in force, as of the last applyRoster
	infoChanges   uint64        // counts changes of any info
	rosterChanges uint64

	// previousMembers are the other members of the cluster that this node was in before its data
	// was archived. The node must rejoin them. The map is nil if the node was never in a cluster,
	// and may otherwise be empty. New sets it.
	previousMembers map[string]info
	// wasAlone reports whether, at startup, the saved roster had no other member and the node had
	// not lost a cluster. New sets it.
	wasAlone bool
	// discarded is the roster that resetUnusedStandalone has deleted, or zero. New sets it.
	discarded roster.Roster
	// hasMetClone is set once this process has compared its claim with that of a clone.
	hasMetClone atomic.Bool
	// savedOthers is the last non-empty set of other members and learners that was saved.
	savedOthers map[string]info
	absences    absences

	skipped  skippedSeeds
	settings atomic.Pointer[string] // see SetSettings
	// hostSettings has the last settings of the members for Config.CheckJoin, by id. They are kept, so that a restart
	// of a member does not let this node in. Only runMaintenance uses it.
	hostSettings map[string]string

	// Each of these channels wakes one goroutine.
	maintainSignal, publishSignal, discoverSignal, enrollSignal, forgetSignal chan struct{}

	discovered chan struct{} // closed when runDiscovery has dialed every address once
	rounds     atomic.Uint64 // see Rounds
	fatal      chan error
	// isExiting is set after a fatal error. The process then no longer represents its node id.
	isExiting atomic.Bool
	// claimLock is held from computing this process's claim until it has yielded or decided not to.
	// Otherwise it could yield and still send a claim to which the other process yields too.
	claimLock sync.Mutex
	started   atomic.Bool
	stop      context.CancelFunc
	stopOnce  func()
	loops     sync.WaitGroup
	leaveLock chanLock // held by Leave
	// leaving is set while Leave runs. It defers the fatal ErrRemoved until Leave has informed
	// another member.
	leaving atomic.Bool
	// claimsTurn is set while this node has or requests the turn to leave; see AwaitTurnToLeave.
	claimsTurn atomic.Bool
	// hasAtomicDatabase is the last result of Config.HasAtomicDatabase.
	hasAtomicDatabase atomic.Bool
	// isRemovalKnown is set once another node knows that this node was removed.
	isRemovalKnown atomic.Bool
	loggedWarnings sync.Map                        // see warnOnce
	lastPoll       atomic.Pointer[formation.Poll]  // nil unless the last round needed one
	unreachable    atomic.Pointer[error]           // the last failure of isReachableFrom
	round          atomic.Pointer[formation.Round] // the last round of dialing; nil before the first
	founders       atomic.Pointer[founders]        // nil once the cluster has formed
	createdAt      time.Time                       // when New was called
	startedAt      time.Time                       // when Start was called
}

// peer is this node's record of another node: its latest info, and all evidence about its liveness.
// The node's state is derived from this record and the roster.
type peer struct {
	info info
	// raw is the encoded form of info.
	raw string
	// settings is Member.Settings.
	settings string
	// origin identifies the process that sent the last request with this node id.
	origin uint64

	// metAt is when the node last started gossiping, ackedAt is when it last acknowledged a gossip
	// probe, and requestedAt is when it last sent a request to this node. recoveredAt is when it
	// last resumed gossiping or responding to requests.
	metAt, ackedAt, requestedAt, recoveredAt time.Time

	// gossiping reports whether memberlist considers the node alive or suspect.
	gossiping bool
	// unresponsive reports whether the last request got no response.
	unresponsive bool
	// firstRefusal and lastRefusal bound the period in which the node has refused connections. They
	// are zero if it has recovered since. presumedDead is set by failRefusingNodes when it
	// concludes that the process has exited.
	firstRefusal, lastRefusal time.Time
	presumedDead              bool
	// suspectedAt is when a suspicion about the node was last accepted as new.
	suspectedAt time.Time
	// isLeaving reports whether the node is a replica that has stopped and asked to be removed.
	isLeaving bool
	// mustDial makes the next round of discovery dial the node even if it is gossiping.
	mustDial bool
}

// isUDPBlocked reports whether the node responds to requests but not to gossip probes, in a cluster
// of n nodes. Such a node can still be used, but its failures are detected late, and other nodes
// may declare it dead. The time before the node recovered, or before this process resumed from a
// pause, does not count.
func (p *peer) isUDPBlocked(n int, probeInterval time.Duration, resumedAt time.Time) bool {
	since := slices.MaxFunc([]time.Time{p.metAt, p.ackedAt, p.recoveredAt, resumedAt}, time.Time.Compare)
	return p.gossiping && !p.unresponsive && time.Since(since) > time.Duration(5*n)*probeInterval
}

// peerOf returns a copy of the record of node id, and reports whether there is one.
func (m *Membership) peerOf(id string) (p peer, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[id]; p != nil {
		return *p, true
	}
	return peer{}, false
}

// anyPeer reports whether any peer satisfies the predicate, which it calls with m.mu held.
func (m *Membership) anyPeer(is func(id string, p *peer) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, p := range m.peers {
		if is(id, p) {
			return true
		}
	}
	return false
}

// New returns a Membership with the state that is saved in cfg.Storage. It starts no goroutine and
// sends nothing until Start is called.
//
// A node without a roster and without seeds bootstraps a cluster. The exception is a node with
// saved members, even if only itself. That node was in a cluster before, so it never bootstraps
// one, and uses the addresses of those members as additional seeds.
//
// New returns ErrRemoved if the cluster has removed this node, and ErrOtherName if the data belongs
// to a cluster with a different name.
func New(cfg Config) (*Membership, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	m := &Membership{
		cfg:             cfg,
		logger:          cfg.Logger.Named("membership"),
		self:            info{Name: cfg.Name, Version: cfg.Version, Protocol: Protocol},
		peers:           make(map[string]*peer),
		states:          make(map[string]stateEntry),
		foreignContacts: make(map[string]foreignContact),
		hostSettings:    make(map[string]string),
		maintainSignal:  make(chan struct{}, 1),
		publishSignal:   make(chan struct{}, 1),
		discoverSignal:  make(chan struct{}, 1),
		enrollSignal:    make(chan struct{}, 1),
		forgetSignal:    make(chan struct{}, 1),
		fatal:           make(chan error, 1),
		discovered:      make(chan struct{}),
		gossipLock:      make(chanLock, 1),
		leaveLock:       make(chanLock, 1),
		createdAt:       cfg.Now(),
	}
	m.settings.Store(&cfg.Settings)
	if err := m.skipped.load(cfg.Storage); err != nil {
		m.logger.Warn("cannot load the seeds without which the cluster was formed", "error", err)
	}
	m.stopOnce = sync.OnceFunc(m.shutDown)
	m.suspicions.queue = memberlist.TransmitLimitedQueue{
		RetransmitMult: memberlist.DefaultLANConfig().RetransmitMult,
		NumNodes:       m.knownNodeCount,
	}
	keyring, err := newKeyring(cfg.Keys)
	if err != nil {
		return nil, err
	}
	m.keyring = keyring
	if err := m.openLedger(); err != nil {
		return nil, err
	}
	wasReset, err := m.resetUnusedStandalone()
	if wasReset {
		m.discarded = m.ledger.Roster()
		err = m.openLedger()
	}
	if err != nil {
		return nil, err
	}
	if r := m.ledger.Roster(); r.HasRemoved(cfg.ID) {
		if isVacated(r, cfg.ID) {
			return nil, ErrVacated
		}
		return nil, m.removalError(r)
	}
	if err := m.loadMembers(); err != nil {
		return nil, err
	}
	m.loadAbsences()
	address, err := m.findAddress(context.Background())
	if err != nil {
		return nil, fmt.Errorf("determine the address to advertise: %w", err)
	}
	m.address.Store(&address)
	maps.DeleteFunc(m.previousMembers, func(_ string, i info) bool { return i.Address == address.HostPort })
	m.update(func() { m.self.Address = address.HostPort })
	if err := m.checkClusterName(); err != nil {
		return nil, err
	}
	m.wasAlone = len(m.ledger.Roster().Members()) <= 1 && !m.lostCluster()
	if err := m.findCluster(context.Background()); err != nil { // there are no peers to join yet
		return nil, err
	}
	return m, nil
}

// openLedger loads the saved roster, if there is one.
func (m *Membership) openLedger() error {
	if err := m.loadFounders(); err != nil {
		return err
	}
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

// Snapshot returns this node's current view of the cluster. It builds a new snapshot only if
// something has changed since the last call.
func (m *Membership) Snapshot() *Snapshot {
	stale := m.stale.Load()
	if s := m.cached.Load(); !stale && s != nil && s.changes == m.ledger.Changes() {
		return s.snapshot
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.snapshotLocked()
}

// Fatal returns a channel that delivers an error if this process must stop using its node id. The
// error is ErrDuplicateID, ErrCopy, ErrRemoved or ErrOtherHistory. A successful Leave also delivers
// ErrRemoved.
func (m *Membership) Fatal() <-chan error { return m.fatal }

// Discovered returns a channel that is closed after the first round of dialing, whether or not it
// found another node.
func (m *Membership) Discovered() <-chan struct{} { return m.discovered }

// JoinProblem returns an error for operators if this node may not be in the cluster that it belongs
// to.
//
// For a joining node, the error is the reason why it has not joined. A single-node cluster returns
// an error while it is about to join another cluster. It also does so while another cluster with
// the same name looks for a member at its address, because it may be that member and have lost its
// data.
func (m *Membership) JoinProblem() error {
	if reason := m.currentDecision().Reason; reason != nil {
		return reason
	}
	if address, found := m.anyForeignNode(); found && m.Snapshot().Known() == 1 {
		return explainForeignNode(address)
	}
	return nil
}

// Rounds returns the number of maintenance rounds since Start. It grows at least about twice per
// Config.ProbeInterval. If it stops growing, the node is hung because of its disk or a bug.
func (m *Membership) Rounds() uint64 { return m.rounds.Load() }

// Rejected reports that another node rejected a request from this node. An error that matches
// ErrDuplicateID or ErrRemoved may be fatal; see Fatal. Other errors are ignored.
func (m *Membership) Rejected(err error) {
	switch {
	case errors.Is(err, ErrRemoved):
		m.isRemovalKnown.Store(true)
		m.reportFatal(m.removalError(m.ledger.Roster()))
	case errors.Is(err, ErrDuplicateID):
		m.yieldID("", false)
	}
}

// reportFatal delivers err through Fatal, unless an earlier error is still pending.
func (m *Membership) reportFatal(err error) {
	if m.leaving.Load() && errors.Is(err, ErrRemoved) {
		return
	}
	m.isExiting.Store(true)
	select {
	case m.fatal <- err:
	default: // one reason is sufficient
	}
}

// SetSynced announces whether this node has caught up, so that it counts for reads and may be
// promoted. The flag is reset whenever the node changes from learner to member or back, and the
// caller must then catch up and set it again.
func (m *Membership) SetSynced(synced bool) {
	if synced {
		// Rename first, because a synced learner may replace a member with the same name.
		m.avoidDuplicateName(context.Background())
	}
	// An autoscaler terminates the old machine as soon as this node is ready. By then the other
	// members must know that this node counts for reads.
	announces := synced && m.cfg.ClusterSize > 0 && !m.cfg.Replica
	m.update(func() {
		m.self.Synced = synced
		m.isSyncHidden = false
		m.isAnnouncing = announces
	})
	if announces || synced && m.isNeededForMajority() {
		m.sendOwnInfo()
	}
	if announces {
		m.update(func() { m.isAnnouncing = false })
	}
}

// isNeededForMajority reports whether the other live, synced members lack a majority without this
// node. Clients then have to wait until those members know that this node is synced, which would
// take gossip a few hundred milliseconds.
func (m *Membership) isNeededForMajority() bool {
	s := m.Snapshot()
	others := s.count(func(member *Member) bool {
		return member.ID != m.cfg.ID && member.Counted && member.Live && member.Synced
	})
	self, _ := s.Member(m.cfg.ID)
	return self.Counted && others > 0 && others <= s.Known()/2
}

// SetDraining announces whether clients should prefer other nodes, because this node is drained,
// stopping or leaving.
func (m *Membership) SetDraining(draining bool) { m.update(func() { m.self.Draining = draining }) }

// SetDisk announces why this node's disk rejects writes, as one word of up to 8 lower-case letters
// that the caller defines. An empty word means that the disk accepts writes.
func (m *Membership) SetDisk(word string) {
	m.mu.Lock()
	same := m.self.Disk == word
	m.mu.Unlock()
	if !same {
		m.update(func() { m.self.Disk = word })
	}
}

// update calls change with m.mu held, invalidates the snapshot, and wakes the goroutines that react
// to changes.
func (m *Membership) update(change func()) {
	func() {
		m.mu.Lock()
		// Deferred, so that a panic in one request does not block all others forever.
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
	default: // a signal is already pending
	}
}

// Failed reports that a request to node id, sent at the given time, got no response. The node is
// then not live until it responds again. If it keeps refusing connections, it is marked failed
// ahead of gossip; see failRefusingNodes.
//
// Failed ignores a request that was sent before the node last recovered. When a partition heals,
// old requests may still fail after the first new one has succeeded.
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
	// A suspicion makes every node probe the suspect. No request waits for a replica, and an overloaded
	// replica must not send the whole fleet to a member.
	if self, _ := m.Snapshot().Member(m.cfg.ID); member.Live && !member.Replica && !self.Replica {
		m.broadcastSuspicion(id)
	}
}

// markRecovered records that the node is gossiping or responding again.
func (p *peer) markRecovered() {
	p.unresponsive = false
	p.presumedDead = false
	p.firstRefusal = time.Time{}
	p.lastRefusal = time.Time{}
	p.recoveredAt = time.Now()
}

// Responded reports that node id has responded to a request.
//
// A node that was unresponsive is dialed again, even if memberlist considers it alive. It may have
// refuted a suspicion while it was partitioned. It does so only once, so the other nodes would
// still declare it dead later.
func (m *Membership) Responded(id string) {
	if member, known := m.Snapshot().Member(id); !known || member.Live {
		return
	}
	m.update(func() {
		if p, known := m.peers[id]; known {
			p.mustDial = p.mustDial || p.unresponsive && !m.areReplicas(p)
			p.markRecovered()
		}
	})
	notify(m.discoverSignal) // gossip can probably reach it again, too
}

// isSynced reports whether this node has announced that it is synced. Only then may it take part in
// roster changes. A member that runs on an old copy of its data may have forgotten a promise or an
// accepted proposal, and could help decide a second successor for the same roster. Once it has
// caught up, it has pulled from enough members that one of them took part in every decision.
func (m *Membership) isSynced() bool {
	self, _ := m.Snapshot().Member(m.cfg.ID)
	return self.Synced
}

// Address returns the address of node id.
func (m *Membership) Address(id string) (string, bool) {
	member, known := m.Snapshot().Member(id)
	return member.Address, known && member.Address != ""
}

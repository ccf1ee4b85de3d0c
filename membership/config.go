package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership/advertise"
	"github.com/protocol7/snakes/membership/transport"
)

// Config configures a Membership. Zero durations mean their defaults.
type Config struct {
	// ID is the node id, 32 lower-case hexadecimal digits. It stays with the data.
	ID string
	// Origin is the random number that this process has chosen at its start. It distinguishes two
	// processes with the same id.
	Origin uint64
	// Name is for people: 1 to 63 of [a-z0-9.-].
	Name string
	// NameFromHost says that Name is the host name and was not chosen. Machines made from one image
	// have the same host name, so this node appends a part of its id if another node has the name;
	// see Membership.Name.
	NameFromHost bool
	// Cluster is the name of the cluster: 1 to 63 of [a-z0-9-]. Nodes with another cluster name are
	// ignored.
	Cluster string
	// Address is the HOST:PORT where others reach this node, at most 255 bytes. A host name must
	// resolve here. It is only used without a Locator.
	Address string
	// Locator finds out at which address others reach this node, again and again. Default: always
	// Address.
	Locator Locator
	// Version is the release that this node runs: at most 32 bytes of printable ASCII, without the
	// five characters for which JSON needs escapes: "&<>\.
	Version string
	// Seeds are the HOST:PORT of nodes to join. A name stands for all its addresses and is resolved
	// again at each attempt. A new node without seeds bootstraps a cluster.
	Seeds []string
	// Nearby returns the addresses of other nodes of the cluster that it finds without a configured
	// address, or an error that says why there are none. It acts like one more seed, and is called
	// while this node looks for a cluster. A node that finds no others this way does not bootstrap
	// a cluster, because there may be nodes that it cannot hear. May be nil.
	Nearby func(ctx context.Context) ([]netip.AddrPort, error)

	// Keys encrypt gossip and exclude nodes without them: 32 bytes each, for AES-256-GCM. The first
	// one encrypts, all are accepted; see SetKeys. Without keys, everybody on the network can read
	// gossip and take part in it.
	Keys [][]byte

	// Transport carries gossip. Membership shuts down its gossip, but not the rest of it.
	Transport Transport
	// Storage keeps what must survive a restart.
	Storage Storage
	// Link sends messages to other nodes.
	Link Link
	// Writes returns how many writes the data of this node has seen. If there are any, the node joins
	// no other cluster: Fatal delivers ErrOtherHistory. It must not call back. Default: none.
	Writes func() uint64
	// View makes of each new Snapshot what the caller needs of it, which becomes Snapshot.View. before
	// is the View of the last Snapshot, nil if there was none. It must not call back. May be nil.
	View func(s *Snapshot, before any) any
	// OnSuspicion gets the id of a live node that does not answer another one, so that the caller
	// can check it. It must not block. May be nil.
	OnSuspicion func(id string)
	// CanSpare returns nil as soon as removing a member that is gone can make no quorum miss an
	// acknowledged write. Its error is that of ctx. Default: always nil.
	CanSpare func(ctx context.Context) error
	// IsNode reports whether a node, of any cluster, answers at HOST:PORT. It is called for
	// addresses where something answers that cannot be joined, and may send a request there.
	// Default: always true.
	IsNode func(ctx context.Context, address string) bool
	// Logger gets messages. Default: none.
	Logger hclog.Logger
	// Now reads the wall clock. Default: time.Now.
	Now func() time.Time

	// ProbeInterval is how often a member is probed; default 1 s. All times of failure detection
	// are proportional to it. Raising it saves traffic and detects failures later.
	ProbeInterval time.Duration
	// RejoinEvery is how often members that are not alive and seeds are dialed; default 5 s. A node
	// that is still joining does so four times as often.
	RejoinEvery time.Duration
	// BootstrapAfter is for how long all seeds must be this node itself before it bootstraps a
	// cluster; default 5 s.
	BootstrapAfter time.Duration
	// SettleFor is for how long no other joining node must have appeared before the one with the
	// lowest id bootstraps a cluster. It is also for how long a node with seeds waits after
	// bootstrapping before it promotes learners. Default 1 s. Raising it makes it less likely that
	// nodes that start at once, and name each other as seeds, bootstrap two clusters.
	SettleFor time.Duration
	// LearnerTime is for how long a node that never counted may be gone before the members forget
	// it. Only time during which one of them has run counts. Default 24 h. The node may come back
	// as a new one.
	LearnerTime time.Duration
	// ForgetAfter is for how long a member may be failed before the others forget it. Only time
	// during which one of them has run with a majority counts. A member that was stopped in good
	// order is kept, and so are the last three members. 0 means that none is ever forgotten.
	ForgetAfter time.Duration
	// ClusterSize is the intended number of members, at least MinMembers. Once the roster has that
	// size, a synced learner replaces the member that has been down longest. A member that is down
	// while the roster is larger is removed. If nodes disagree, the largest size among the live
	// nodes applies. 0 means that this node proposes no such changes and does not object to them.
	//
	// A node with a size and seeds bootstraps a cluster only when that many nodes without a cluster
	// have met, and all their seeds have responded.
	ClusterSize int
	// JoinOnly prevents this node from ever bootstrapping a cluster. It requires Seeds or Nearby.
	JoinOnly bool
}

// keyBytes is the length of a key for AES-256.
const keyBytes = 32

// Transport carries gossip. Its packets and streams begin with memberlist's label. In production it
// is a [transport.Transport].
type Transport interface {
	memberlist.NodeAwareTransport
	// Addr returns the address and port that it listens on.
	Addr() netip.AddrPort
}

var _ Transport = (*transport.Transport)(nil)

// Storage stores named values durably. A value is durable when SaveState returns nil.
type Storage interface {
	// LoadState returns the value saved last, or an error that wraps fs.ErrNotExist.
	LoadState(name string) ([]byte, error)
	SaveState(name string, value []byte) error
	// RemoveState durably removes a value, if it exists.
	RemoveState(name string) error
}

// Link sends messages to other nodes. Its calls end when ctx does.
type Link interface {
	// Send delivers a message to Membership.HandleMessage of node id at address, and returns the
	// answer. An error means that there is no answer from that node.
	Send(ctx context.Context, id, address string, message []byte) ([]byte, error)
	// Identify returns the id of the node at address, which has proven it if there are keys. That
	// node learns nothing except the id of this one.
	Identify(ctx context.Context, address string) (id string, err error)
}

var (
	idPattern      = regexp.MustCompile(`^[0-9a-f]{32}$`)
	namePattern    = regexp.MustCompile(`^[a-z0-9.-]{1,63}$`)
	hostPattern    = regexp.MustCompile(`^[0-9A-Za-z.:%_-]+$`)
	clusterPattern = regexp.MustCompile(`^[a-z0-9-]{1,63}$`)
	versionPattern = regexp.MustCompile(`^[ !#-%'-;=?-\[\]-~]{0,32}$`)
)

// hasSeeds reports whether there are other nodes to join.
func (c Config) hasSeeds() bool { return len(c.Seeds) > 0 || c.Nearby != nil }

// Validate returns an error with everything that is wrong with c.
func (c Config) Validate() error {
	var problems []error
	wrong := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	if !idPattern.MatchString(c.ID) {
		wrong("node id %q is not 32 lower-case hexadecimal digits", c.ID)
	}
	if c.Origin == 0 {
		wrong("origin must not be 0")
	}
	if !namePattern.MatchString(c.Name) {
		wrong("name %q must be 1 to 63 characters from [a-z0-9.-]", c.Name)
	}
	if !clusterPattern.MatchString(c.Cluster) {
		wrong("cluster name %q must be 1 to 63 characters from [a-z0-9-]", c.Cluster)
	}
	if err := validAddress(c.Address); c.Locator == nil && err != nil {
		wrong("address: %w", err)
	}
	for _, seed := range c.Seeds {
		if err := validAddress(seed); err != nil {
			wrong("seed: %w", err)
		}
	}
	for i, key := range c.Keys {
		if len(key) != keyBytes {
			wrong("key %d has %d bytes, want %d", i+1, len(key), keyBytes)
		}
	}
	if !versionPattern.MatchString(c.Version) {
		wrong(`version %q must be at most 32 bytes of printable ASCII without "&<>\`, c.Version)
	}
	if c.ClusterSize != 0 && c.ClusterSize < MinMembers {
		wrong("cluster size %d is less than %d", c.ClusterSize, MinMembers)
	}
	if c.JoinOnly && !c.hasSeeds() {
		wrong("a node that only joins needs seeds")
	}
	if c.Transport == nil || c.Storage == nil || c.Link == nil {
		wrong("transport, storage and link are required")
	}
	for name, d := range map[string]time.Duration{"probe interval": c.ProbeInterval, "rejoin interval": c.RejoinEvery, "bootstrap delay": c.BootstrapAfter, "settle time": c.SettleFor, "learner time": c.LearnerTime, "forget-after time": c.ForgetAfter} {
		if d < 0 {
			wrong("%s of %v is negative", name, d)
		}
	}
	return errors.Join(problems...)
}

func validAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("%q is not HOST:PORT: %w", address, err)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("%q: port must be between 1 and 65535", address)
	}
	if !hostPattern.MatchString(host) || len(address) > 255 {
		return fmt.Errorf("%q: host is missing, too long, or neither a name nor an IP address", address)
	}
	return nil
}

func (c Config) withDefaults() Config {
	c.Logger = cmp.Or(c.Logger, hclog.NewNullLogger())
	c.Locator = cmp.Or[Locator](c.Locator, &advertise.Finder{Configured: c.Address})
	c.ProbeInterval = cmp.Or(c.ProbeInterval, time.Second)
	c.RejoinEvery = cmp.Or(c.RejoinEvery, 5*time.Second)
	c.BootstrapAfter = cmp.Or(c.BootstrapAfter, 5*time.Second)
	c.SettleFor = cmp.Or(c.SettleFor, time.Second)
	c.LearnerTime = cmp.Or(c.LearnerTime, 24*time.Hour)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.View == nil {
		c.View = func(*Snapshot, any) any { return nil }
	}
	if c.OnSuspicion == nil {
		c.OnSuspicion = func(string) {}
	}
	if c.CanSpare == nil {
		c.CanSpare = func(context.Context) error { return nil }
	}
	if c.IsNode == nil {
		c.IsNode = func(context.Context, string) bool { return true }
	}
	if c.Writes == nil {
		c.Writes = func() uint64 { return 0 }
	}
	return c
}

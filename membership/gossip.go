package membership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership/roster"
)

// maxPacket keeps gossip packets below the smallest MTU of common networks (1,280 bytes with IPv6),
// including headers, label and encryption.
const maxPacket = 1200

// gossipDelegate implements the callbacks of memberlist. memberlist calls them with its own lock
// held, so they only record facts and return.
type gossipDelegate struct{ *Membership }

func (m *Membership) memberlistConfig(v *gossipSession) (c *memberlist.Config, err error) {
	place := m.address.Load()
	c = memberlist.DefaultLANConfig()
	c.Name = m.cfg.ID
	c.Label = m.cfg.Cluster
	c.Transport = v
	c.Keyring = m.keyring
	c.GossipVerifyIncoming, c.GossipVerifyOutgoing = true, true // with keys, nothing in the clear
	c.AdvertiseAddr = place.IP.String()
	c.AdvertisePort, _ = strconv.Atoi(portOf(*place)) // always a number
	c.BindAddr = c.AdvertiseAddr
	c.BindPort = c.AdvertisePort
	c.UDPBufferSize = maxPacket - 100
	c.ProbeInterval = m.cfg.ProbeInterval
	c.ProbeTimeout = m.cfg.ProbeInterval / 2
	// Half of memberlist's default interval, and eight nodes instead of three, because there is
	// much to spread when many nodes join. Each piece of news is sent as often as by default, but
	// sooner, and without news nothing is sent.
	c.GossipInterval = m.cfg.ProbeInterval / 10
	c.GossipNodes = 8
	c.PushPullInterval = 15 * m.cfg.ProbeInterval
	c.GossipToTheDeadTime = 30 * m.cfg.ProbeInterval
	c.EnableCompression = false // packets are small anyway; compressed ones from others are accepted
	c.TCPTimeout = 2 * time.Second
	c.DeadNodeReclaimTime = time.Nanosecond // a dead node may return with another address at once
	c.Delegate = v.delegate
	c.Events = v
	c.Merge = v.delegate
	c.Alive = v.delegate
	c.Ping = v.delegate
	if c.MetricLabels, err = m.startMetrics(); err != nil {
		return nil, fmt.Errorf("measure gossip: %w", err)
	}
	c.Logger = log.New(v.log, "", 0)
	return c, nil
}

// memberlistLog writes memberlist's lines to an hclog.Logger, at the levels with which the lines
// begin. Lines at info level are written at debug level, because this package itself logs
// everything that people act on.
type memberlistLog struct {
	logger hclog.Logger
	mu     sync.Mutex
	ended  bool
}

// stop drops all later lines, and returns when none is being written any more. After its shutdown,
// memberlist continues for a moment without a transport. Its lines are meaningless errors then, and
// the logger may be closed already.
func (l *memberlistLog) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
}

// Write implements io.Writer.
func (l *memberlistLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return len(line), nil
	}
	level := hclog.Debug
	text := strings.TrimSpace(string(line))
	for prefix, its := range map[string]hclog.Level{"[WARN] ": hclog.Warn, "[ERR] ": hclog.Error} {
		if rest, found := strings.CutPrefix(text, prefix); found {
			level = its
			text = rest
		}
	}
	if level == hclog.Debug && !l.logger.IsDebug() {
		return len(line), nil
	}
	for _, prefix := range []string{"[DEBUG] ", "[INFO] ", "memberlist: "} {
		text = strings.TrimPrefix(text, prefix)
	}
	l.logger.Log(level, constantPart(text), "line", text)
	return len(line), nil
}

// constantPart returns the first words of a line of memberlist, up to the first that is not a word,
// such as an address. So the message is the same each time.
func constantPart(line string) string {
	var words []string
	for word := range strings.FieldsSeq(line) {
		word, end := strings.CutSuffix(strings.ToLower(word), ":")
		if strings.Trim(word, "abcdefghijklmnopqrstuvwxyz/-,") != "" {
			break
		}
		if words = append(words, word); end {
			break
		}
	}
	return strings.Join(words, " ")
}

// NodeMeta implements memberlist.Delegate.
func (g gossipDelegate) NodeMeta(int) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.self.encode()
}

// rosterUpdate is what nodes exchange in a push/pull and when a roster changes.
type rosterUpdate struct {
	Knowledge roster.Knowledge `json:"knowledge"`
	// Infos are what members and learners say about themselves, by id, each as info.encode returns
	// it. They stay encoded because the receiver knows most of them already and does not decode
	// those.
	Infos map[string]json.RawMessage `json:"infos"`
}

// encodedUpdate is an encoded rosterUpdate with the versions from which it was made.
type encodedUpdate struct {
	encoded              []byte
	changes, infoChanges uint64
}

func (m *Membership) rosterUpdate() rosterUpdate {
	m.mu.Lock()
	defer m.mu.Unlock()
	return rosterUpdate{Knowledge: m.ledger.Knowledge(), Infos: encodeInfos(m.infos())}
}

// LocalState implements memberlist.Delegate.
func (g gossipDelegate) LocalState(bool) []byte { return g.State() }

// MergeRemoteState implements memberlist.Delegate. memberlist calls it without its lock.
func (g gossipDelegate) MergeRemoteState(b []byte, _ bool) {
	if err := g.Merge(b); err != nil {
		g.logger.Warn("cannot merge roster update", "error", err)
	}
}

// handleNode records what memberlist reports about a node. memberlist does not say whether a node
// has left or died, but the node's last info does.
func (g gossipDelegate) handleNode(n *memberlist.Node, gossiping bool) {
	if n.Name == g.cfg.ID {
		// Otherwise it is not from this node.
		if i, err := decodeInfo(n.Meta, g.cfg.Now()); err == nil {
			g.gossipedAt.Store(i.At)
		}
		return
	}
	i, err := g.parseNode(n)
	if err != nil {
		g.logger.Warn("invalid member metadata", "id", n.Name, "error", err)
		return
	}
	first := false
	g.update(func() {
		p := g.mergeInfo(n.Name, i, string(n.Meta))
		if gossiping && !p.gossiping {
			p.markRecovered()
			p.metAt = p.recoveredAt
			first = len(g.roster.Members()) == 1
		}
		p.gossiping = gossiping
	})
	if first {
		// Without other nodes, this one could only guess at which address they reach it.
		notify(g.discoverSignal)
	}
}

// parseNode returns what a node says about itself. Most calls are about an info that is known
// already, which is not decoded again.
func (g gossipDelegate) parseNode(n *memberlist.Node) (info, error) {
	if p, known := g.peerOf(n.Name); known && p.raw == string(n.Meta) {
		return p.info, nil
	}
	if !idPattern.MatchString(n.Name) {
		return info{}, fmt.Errorf("%.40q is not a node id", n.Name)
	}
	return decodeInfo(n.Meta, g.cfg.Now())
}

// NotifyAlive implements memberlist.AliveDelegate. It rejects nodes with which this one must not
// gossip.
func (g gossipDelegate) NotifyAlive(n *memberlist.Node) error {
	if n.Name == g.cfg.ID {
		return nil
	}
	i, err := g.parseNode(n)
	if err != nil {
		return err
	}
	g.mu.Lock()
	self := g.self
	allowed := g.mayGossipWith(n.Name, i)
	g.mu.Unlock()
	if allowed {
		return nil
	}
	g.update(func() {
		if g.peers[n.Name] != nil {
			g.mergeInfo(n.Name, i, string(n.Meta)) // it may have moved to another cluster
		}
	})
	return fmt.Errorf("%w: %s at %s is in cluster %s, and this node is in %s", ErrOtherCluster, i.Name, i.Address, i.Cluster, cmp.Or(self.Cluster, "none"))
}

// NotifyMerge implements memberlist.MergeDelegate. It cancels a join with a cluster with which this
// node must not gossip.
func (g gossipDelegate) NotifyMerge(nodes []*memberlist.Node) error {
	for _, n := range nodes {
		if n.State != memberlist.StateAlive {
			continue
		}
		if err := g.NotifyAlive(n); err != nil {
			if i, unread := g.parseNode(n); unread == nil {
				g.recordForeignNode(i.Address)
			}
			if !g.Snapshot().Joined() {
				g.warnOnce("rejected members of a cluster that --join does not lead to; they expect one of their members at this node's address", err)
				return err
			}
			g.warnOnce("rejected a node of another cluster; if it lost its data directory, restart it with --join", err)
			return err
		}
	}
	g.recordFellows(nodes)
	return nil
}

// warnOnce logs a warning, but not again for the same error, which may occur at every attempt.
func (m *Membership) warnOnce(message string, err error) {
	if _, before := m.loggedWarnings.LoadOrStore(err.Error(), true); !before {
		m.logger.Warn(message, "error", err)
	}
}

// AckPayload implements memberlist.PingDelegate.
func (g gossipDelegate) AckPayload() []byte { return nil }

// NotifyPingComplete implements memberlist.PingDelegate. It is called when a node has answered a
// packet.
func (g gossipDelegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, known := g.peers[n.Name]; known {
		p.ackedAt = time.Now()
	}
}

package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/transport"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/verdict"
)

const (
	// probeInterval is the interval between probes of each link that may have a problem.
	probeInterval = time.Second
	// idleProbeInterval is the interval at which one healthy link is probed.
	idleProbeInterval = 5 * time.Second
	// maxProbes is the maximum number of suspect links whose probes start in one interval.
	maxProbes = 8
	// maxReplicaProbes is maxProbes for links to replicas, any number of which may have vanished.
	maxReplicaProbes = 2
	// oneWayTime is how long a request shows that its sender is running. A replica contacts the members in turn.
	oneWayTime = 15 * time.Second
	// headerTrouble is a response header with the reason why the server cannot reach the client.
	headerTrouble = "Snakes-Trouble"
)

// LinkProber diagnoses why this node cannot reach its peers, so that operators see a cause, such as
// a wrong secret or an MTU problem, instead of a timeout. It only reports, and has no influence on
// whether a peer counts as live.
//
// A probe is a request and a response that are large enough to fill whole packets. If the probe
// fails for no evident reason, the prober tries a bare TCP connection, and then the same request in
// small packets. A link is probed when it is new, and repeatedly while it has a problem or the peer
// is not live. Healthy links take turns, so the cost does not grow with the cluster.
//
// A LinkProber is safe for concurrent use.
type LinkProber struct {
	// IsNode is Client.IsNode. It must be set before Run.
	IsNode func(ctx context.Context, address string) (bool, error)

	neighbours func() []membership.Neighbour
	// check sends a probe and waits for the response.
	check func(ctx context.Context, id, address string) error
	// connect opens and closes a TCP connection.
	connect func(ctx context.Context, address string) error
	logger  hclog.Logger

	mu         sync.Mutex // guards the fields below
	links      map[string]*linkState
	probedIdle time.Time // when a healthy link was last probed
}

// linkState is the diagnosis of the link to one peer, in both directions.
type linkState struct {
	to       membership.Neighbour // the peer's current state
	probing  bool                 // a probe is running
	probed   membership.Neighbour // the peer's state when the last probe started
	probedAt time.Time            // when the last probe finished
	// lastCause is the result of the last probe, and cause is the result that is reported. A
	// failure is reported only once it is confirmed, because a single response may just be late.
	lastCause, cause client.Cause
	// back is the reason why the peer cannot reach this node, according to its last response.
	back client.Cause
	// source is the IP address that the peer's requests come from.
	source string
	// heardAt is when the last request of the peer arrived while the probes were failing, or zero. wasHeard is set
	// if that was shortly before the last probe started, and isOneWay if that probe has failed too. A peer that has
	// merely crashed or restarted meets neither condition.
	heardAt            time.Time
	wasHeard, isOneWay bool
}

// NewLinkProber returns a prober for the links to neighbours. check must send a probe to node id at
// address and wait for the response. connect is Client.CheckPort.
func NewLinkProber(
	neighbours func() []membership.Neighbour,
	check func(ctx context.Context, id, address string) error,
	connect func(ctx context.Context, address string) error,
	logger hclog.Logger,
) *LinkProber {
	return &LinkProber{
		neighbours: neighbours,
		check:      check,
		connect:    connect,
		logger:     logger.Named("links"),
		links:      make(map[string]*linkState),
	}
}

// Run probes links until ctx is done.
func (p *LinkProber) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for sleep.For(ctx, probeInterval) == nil {
		for _, to := range p.chooseTargets(time.Now()) {
			running.Go(func() {
				found := p.probeLink(ctx, to)
				if ctx.Err() == nil {
					p.recordResult(to, found, time.Now())
				}
			})
		}
	}
}

// chooseTargets returns the peers to probe now, least recently probed first, and marks their links
// as probing. It also drops the state of peers that are no longer neighbours.
func (p *LinkProber) chooseTargets(now time.Time) (all []membership.Neighbour) {
	neighbours := p.neighbours()
	p.mu.Lock()
	defer p.mu.Unlock()
	known := make(map[string]bool, len(neighbours))
	var suspect, suspectReplicas, healthy []*linkState
	for _, to := range neighbours {
		known[to.ID] = true
		state := p.linkTo(to.ID)
		state.to = to
		isSuspect := !to.Live || to.UDPBlocked || state.probed.Address != to.Address || state.lastCause != ""
		switch {
		case state.probing:
		case isSuspect && to.Replica:
			suspectReplicas = append(suspectReplicas, state)
		case isSuspect:
			suspect = append(suspect, state)
		default:
			healthy = append(healthy, state)
		}
	}
	maps.DeleteFunc(p.links, func(id string, state *linkState) bool { return !known[id] && !state.probing })
	byProbeTime := func(a, b *linkState) int { return a.probedAt.Compare(b.probedAt) }
	slices.SortFunc(suspect, byProbeTime)
	slices.SortFunc(suspectReplicas, byProbeTime)
	chosen := slices.Concat(
		suspect[:min(len(suspect), maxProbes)], suspectReplicas[:min(len(suspectReplicas), maxReplicaProbes)])
	if len(healthy) > 0 && now.Sub(p.probedIdle) >= idleProbeInterval {
		p.probedIdle = now
		chosen = append(chosen, slices.MinFunc(healthy, byProbeTime))
	}
	for _, state := range chosen {
		state.probing = true
		state.wasHeard = now.Sub(state.heardAt) < oneWayTime
		all = append(all, state.to)
	}
	return all
}

// linkTo returns the state of the link to node id, creating it if necessary. The caller must hold
// p.mu.
func (p *LinkProber) linkTo(id string) *linkState {
	state := p.links[id]
	if state == nil {
		state = new(linkState)
		p.links[id] = state
	}
	return state
}

// probeLink returns the reason why this node cannot reach a peer, or "" if it can.
func (p *LinkProber) probeLink(ctx context.Context, to membership.Neighbour) client.Cause {
	err := p.check(ctx, to.ID, to.Address)
	cause, known := causeOf(err)
	if errors.As(err, new(tls.RecordHeaderError)) { // this node has a secret, and the server speaks no TLS
		if isNode, err := p.IsNode(ctx, to.Address); err == nil && !isNode {
			cause = client.CauseNotSnakes
		}
	}
	if to.Stopped && cause != client.CauseSecret {
		return "" // it is expected to be unreachable
	}
	if known {
		if cause == "" && to.UDPBlocked {
			return client.CauseUDP
		}
		return cause
	}
	dialCtx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := p.connect(dialCtx, to.Address); err != nil {
		if cause, known := causeOf(err); known {
			return cause
		}
		return client.CauseSilent
	}
	if cause, known := causeOf(p.check(withSmallPackets(ctx), to.ID, to.Address)); known && cause == "" {
		return client.CauseLarge
	}
	if to.Live {
		return "" // the peer responds to other requests, so it is only slow
	}
	return client.CauseHangs
}

// causeOf classifies the error of a probe. The cause is "" if the peer responded. known is false
// for errors that have many possible causes, such as timeouts.
func causeOf(err error) (cause client.Cause, known bool) {
	if _, answered := errors.AsType[*remoteError](err); err == nil || answered {
		return "", true
	}
	expired, isExpired := errors.AsType[x509.CertificateInvalidError](err)
	failed, isNetwork := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, transport.ErrRefused):
		return client.CauseRefused, true
	case errors.Is(err, transport.ErrNetworkUnreachable), errors.Is(err, transport.ErrNoLocalAddress):
		// The kernel did not send any packet.
		return client.CauseNoNetwork, true
	case errors.Is(err, transport.ErrHostUnreachable):
		return client.CauseNoRoute, true
	case errors.Is(err, errkind.ErrMisdirected):
		return client.CauseOtherNode, true
	case errors.Is(err, errkind.ErrProtocol):
		return client.CauseRelease, true
	case errors.Is(err, errPeerHasSecret), errors.As(err, new(tls.RecordHeaderError)):
		// Only one side has a secret, and therefore uses TLS.
		return client.CauseSecret, true
	case errors.Is(err, errkind.ErrBadMessage), errors.Is(err, secret.ErrNoNode):
		return client.CauseNotSnakes, true
	case isExpired && expired.Reason == x509.Expired:
		return client.CauseClock, true
	case errors.Is(err, secret.ErrOtherSecret), isNetwork && failed.Op == "remote error":
		// One side rejected the other's certificate. "remote error" is a TLS alert from the peer.
		return client.CauseSecret, true
	}
	return "", false
}

// recordResult stores the result of a probe, and logs changes of the reported cause.
func (p *LinkProber) recordResult(to membership.Neighbour, found client.Cause, now time.Time) {
	p.mu.Lock()
	state := p.linkTo(to.ID)
	before := state.cause
	// The failure detector confirms silence. A second probe would take so long that the peer could be reported as
	// failed without a cause, with the advice to start it.
	isConfirmed := found == state.lastCause || found == client.CauseSilent && !to.Live
	if found == "" || isConfirmed {
		state.cause = found
	}
	state.probing = false
	state.probed = to
	state.probedAt = now
	state.lastCause = found
	state.isOneWay = found != "" && state.wasHeard
	if found == "" {
		state.heardAt = time.Time{}
	}
	if to.Stopped || found != "" && found != client.CauseLarge && found != client.CauseUDP {
		state.back = "" // stale, because the peer no longer responds
	}
	cause := state.cause
	trouble := state.trouble(to.ID)
	p.mu.Unlock()
	switch {
	case cause == before, cause == "" && to.Stopped:
	case cause == "":
		p.logger.Info("node is reachable again", "node", to.Name, "address", to.Address)
	default:
		p.logger.Warn("node is unreachable",
			"node", to.Name, "address", to.Address, "why", verdict.Why(trouble, cause))
	}
}

// RecordReverseCause records the reason that node id has reported for being unable to reach this
// node.
func (p *LinkProber) RecordReverseCause(id, back string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if state := p.links[id]; state != nil {
		state.back = client.Cause(back)
	}
}

// recordSource records the remote address of a request from node id. It returns the reason why this
// node cannot reach that peer, or "" if none is known.
func (p *LinkProber) recordSource(id, from string) client.Cause {
	host, _, _ := net.SplitHostPort(from)
	p.mu.Lock()
	defer p.mu.Unlock()
	state := p.links[id]
	if state == nil {
		return ""
	}
	state.source = host
	if state.lastCause != "" {
		state.heardAt = time.Now()
	}
	return state.current()
}

// current returns the reported cause, or "" if the peer has changed its address, stopped or become
// live since the last probe.
func (s *linkState) current() client.Cause {
	if s.probed.Address != s.to.Address || s.to.Live && !s.probed.Live || s.to.Stopped != s.probed.Stopped {
		return ""
	}
	return s.cause
}

// trouble returns the state of the link in the form of the client API. It includes the source
// address only if that differs from the advertised one, which suggests NAT or a misconfiguration.
func (s *linkState) trouble(id string) client.LinkProblem {
	t := client.LinkProblem{ID: id, Name: s.to.Name, Address: s.to.Address, Cause: s.current(), Back: s.back}
	t.OneWay = s.isOneWay && t.Cause != ""
	host, _, _ := net.SplitHostPort(s.to.Address)
	advertised := net.ParseIP(host)
	source := net.ParseIP(s.source)
	if advertised != nil && source != nil && !advertised.Equal(source) {
		t.Source = s.source
	}
	return t
}

// Problems returns the links that have problems, sorted by peer name.
func (p *LinkProber) Problems() (all []client.LinkProblem) {
	neighbours := p.neighbours()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, to := range neighbours { // p.links may still hold peers that have been forgotten
		state := p.links[to.ID]
		if state == nil {
			continue
		}
		state.to = to // the peer may have recovered since the last probe
		if state.current() != "" || state.back != "" {
			all = append(all, state.trouble(to.ID))
		}
	}
	slices.SortFunc(all, func(a, b client.LinkProblem) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return all
}

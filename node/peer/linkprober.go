package peer

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/node/web"
)

const (
	// probeInterval is how often each link is probed that may have a problem. idleProbeInterval is
	// how often one of the others is.
	probeInterval, idleProbeInterval = time.Second, 5 * time.Second
	// maxProbes is how many links are probed at the same time.
	maxProbes = 8
	// headerTrouble says why the answering node cannot reach the one that it answers.
	headerTrouble = "Snakes-Trouble"
)

// LinkProber finds out why this node cannot reach others: requests fail for many reasons, and an
// error that says "timeout" helps nobody. It only reports; whether a node is live depends on its
// answers to requests.
//
// A probe is a request that fills whole packets. A link is probed when it is new, repeatedly while
// the other node is not live, and rarely after that, so that the cost does not grow with the
// cluster. Without an answer, the prober tries a connection alone, and then the same request in
// small packets. It is safe for concurrent use.
type LinkProber struct {
	neighbours func() []membership.Neighbour
	// check sends a request to a node and waits for the answer, both in full packets. connect only
	// connects to an address.
	check   func(ctx context.Context, id, address string) error
	connect func(ctx context.Context, address string) error
	logger  hclog.Logger

	mu         sync.Mutex // guards the fields below
	links      map[string]*linkState
	probedIdle time.Time // when a link without a problem was last probed
}

// linkState is what is known about the connection to another node, and back.
type linkState struct {
	to       membership.Neighbour
	probing  bool
	probed   membership.Neighbour // as it was when the last probe began, which ended at probedAt
	probedAt time.Time
	// lastCause is the result of the last probe. cause is the last result that occurred twice in a
	// row, because a single answer may have been late.
	lastCause, cause client.Cause
	// back is why the other node cannot reach this one, according to its last answer.
	back client.Cause
	// source is the IP address from which its requests come.
	source string
}

// NewLinkProber returns a prober for the links to neighbours. check sends a request to node id at
// address and waits for the answer, both in full packets.
func NewLinkProber(neighbours func() []membership.Neighbour, ask func(ctx context.Context, id, address string) error, logger hclog.Logger) *LinkProber {
	connect := func(ctx context.Context, address string) error {
		conn, err := dialTCP(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	return &LinkProber{neighbours: neighbours, check: ask, connect: connect, logger: logger.Named("links"), links: make(map[string]*linkState)}
}

// Run probes links until ctx ends.
func (w *LinkProber) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for sleep.For(ctx, probeInterval) == nil {
		for _, to := range w.chooseTargets(time.Now()) {
			running.Go(func() {
				found := w.probeLink(ctx, to)
				if ctx.Err() == nil {
					w.recordResult(to, found, time.Now())
				}
			})
		}
	}
}

// chooseTargets returns the nodes to probe now, and marks their links.
func (w *LinkProber) chooseTargets(now time.Time) (all []membership.Neighbour) {
	neighbours := w.neighbours()
	w.mu.Lock()
	defer w.mu.Unlock()
	known := make(map[string]bool, len(neighbours))
	var doubtful, fine []*linkState
	for _, to := range neighbours {
		known[to.ID] = true
		one := w.linkTo(to.ID)
		one.to = to
		switch {
		case one.probing:
		case !to.Live || to.UDPBlocked || one.probed.Address != to.Address || one.lastCause != "":
			doubtful = append(doubtful, one)
		default:
			fine = append(fine, one)
		}
	}
	maps.DeleteFunc(w.links, func(id string, one *linkState) bool { return !known[id] && !one.probing })
	longest := func(a, b *linkState) int { return a.probedAt.Compare(b.probedAt) }
	slices.SortFunc(doubtful, longest)
	chosen := doubtful[:min(len(doubtful), maxProbes)]
	if len(fine) > 0 && now.Sub(w.probedIdle) >= idleProbeInterval {
		w.probedIdle = now
		chosen = append(chosen, slices.MinFunc(fine, longest))
	}
	for _, one := range chosen {
		one.probing = true
		all = append(all, one.to)
	}
	return all
}

// linkTo returns the state of the link to a node. The caller holds w.mu.
func (w *LinkProber) linkTo(id string) *linkState {
	one := w.links[id]
	if one == nil {
		one = new(linkState)
		w.links[id] = one
	}
	return one
}

// probeLink returns why this node cannot reach another one, or "" if it can.
func (w *LinkProber) probeLink(ctx context.Context, to membership.Neighbour) client.Cause {
	err := w.check(ctx, to.ID, to.Address)
	if cause, told := causeOf(err); told {
		if cause == "" && to.UDPBlocked {
			return client.CauseUDP
		}
		return cause
	}
	soon, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	if err := w.connect(soon, to.Address); err != nil {
		if cause, told := causeOf(err); told {
			return cause
		}
		return client.CauseSilent
	}
	if cause, told := causeOf(w.check(inSmallPackets(ctx), to.ID, to.Address)); told && cause == "" {
		return client.CauseLarge
	}
	if to.Live {
		return "" // it answers other requests, and is only slow
	}
	return client.CauseHangs
}

// causeOf returns the cause of err, and whether it is known: a timeout has many causes.
func causeOf(err error) (cause client.Cause, told bool) {
	if _, answered := errors.AsType[*remoteError](err); err == nil || answered {
		return "", true
	}
	expired, isExpired := errors.AsType[x509.CertificateInvalidError](err)
	failed, isNetwork := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return client.CauseRefused, true
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EADDRNOTAVAIL):
		// The system has sent nothing.
		return client.CauseNoNetwork, true
	case errors.Is(err, syscall.EHOSTUNREACH):
		return client.CauseNoRoute, true
	case errors.Is(err, web.ErrMisdirected):
		return client.CauseOtherNode, true
	case errors.Is(err, web.ErrProtocol):
		return client.CauseRelease, true
	case errors.Is(err, web.ErrBadMessage), errors.Is(err, secret.ErrNoNode):
		return client.CauseNotSnakes, true
	case isExpired && expired.Reason == x509.Expired:
		return client.CauseClock, true
	case errors.Is(err, secret.ErrOtherSecret), isNetwork && failed.Op == "remote error":
		// The other side rejected this node's proof.
		return client.CauseSecret, true
	}
	return "", false
}

// recordResult records the result of a probe.
func (w *LinkProber) recordResult(to membership.Neighbour, found client.Cause, now time.Time) {
	w.mu.Lock()
	one := w.linkTo(to.ID)
	before := one.cause
	if found == "" || found == one.lastCause {
		one.cause = found
	}
	one.probing = false
	one.probed = to
	one.probedAt = now
	one.lastCause = found
	if found != "" && found != client.CauseLarge && found != client.CauseUDP {
		one.back = "" // outdated, because the node does not answer any more
	}
	cause := one.cause
	trouble := one.trouble(to.ID)
	w.mu.Unlock()
	switch {
	case cause == before:
	case cause == "":
		w.logger.Info("node is reachable again", "node", to.Name, "address", to.Address)
	default:
		w.logger.Warn("node is unreachable", "node", to.Name, "address", to.Address, "why", verdict.Why(trouble, cause))
	}
}

// RecordBack records why node id cannot reach this one, according to its answer.
func (w *LinkProber) RecordBack(id, back string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if one := w.links[id]; one != nil {
		one.back = client.Cause(back)
	}
}

// recordSource records the address from which a request of node id came, and returns why this node
// cannot reach it.
func (w *LinkProber) recordSource(id, from string) client.Cause {
	host, _, _ := net.SplitHostPort(from)
	w.mu.Lock()
	defer w.mu.Unlock()
	one := w.links[id]
	if one == nil {
		return ""
	}
	one.source = host
	return one.current()
}

// current returns the cause, or "" if the node has changed its address or come back since.
func (o *linkState) current() client.Cause {
	if o.probed.Address != o.to.Address || o.to.Live && !o.probed.Live {
		return ""
	}
	return o.cause
}

// trouble returns the state of the link to node id for clients.
func (o *linkState) trouble(id string) client.Trouble {
	t := client.Trouble{ID: id, Name: o.to.Name, Address: o.to.Address, Cause: o.current(), Back: o.back}
	host, _, _ := net.SplitHostPort(o.to.Address)
	if said, came := net.ParseIP(host), net.ParseIP(o.source); said != nil && came != nil && !said.Equal(came) {
		t.Source = o.source
	}
	return t
}

// Troubles returns the links with problems, in order of the names of the other nodes.
func (w *LinkProber) Troubles() (all []client.Trouble) {
	neighbours := w.neighbours()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, to := range neighbours { // the last probe may have been of a node that was forgotten since
		one := w.links[to.ID]
		if one == nil {
			continue
		}
		one.to = to // it may have come back since
		if one.current() != "" || one.back != "" {
			all = append(all, one.trouble(to.ID))
		}
	}
	slices.SortFunc(all, func(a, b client.Trouble) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return all
}

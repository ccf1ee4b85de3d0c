package nearby

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// questionInterval is the time after which Find repeats its query, from RFC 6762 section 5.2.
	// Wireless networks lose many packets.
	questionInterval = time.Second
	// answerTime is how long Find waits for responses after its last query, and for further
	// responses after the first.
	answerTime = 250 * time.Millisecond
	// maxFound limits the number of results, because anyone on the network can send any number of
	// responses. Gossip finds the remaining nodes.
	maxFound = 100
)

// Find returns the addresses of other nodes with the same cluster name, or an error that explains
// why it found none.
//
// It sends its query from port 5353, so that all responses are multicast. Firewalls that allow
// multicast DNS accept those. If another process has exclusive use of that port, Find uses a random
// one.
func (b *Beacon) Find(ctx context.Context) ([]netip.AddrPort, error) {
	on, err := networks()
	if err != nil {
		return nil, err
	}
	question := new(dns.Msg).SetQuestion(service+".local.", dns.TypePTR)
	question.RecursionDesired = false
	packet, err := question.Pack()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	heard := make(chan response)
	s, problem := openShared()
	if problem == nil {
		s.joinGroups(on)
	} else if s, err = openOneShot(); err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = s.Close() })
	reading.Go(func() { b.receiveResponses(ctx, s, on, heard) })

	var found []netip.AddrPort
	silent := slices.Clone(on) // networks that have not even looped back this node's query
	ask := func() { problem = errors.Join(problem, s.multicast(packet, on)) }
	ask()
	again := time.After(questionInterval)
	end := time.After(questionInterval + answerTime)
	for len(found) < maxFound {
		select {
		case h := <-heard:
			silent = slices.DeleteFunc(silent, func(n network) bool { return n.own.Addr() == h.asker })
			if len(found) == 0 && len(h.nodes) > 0 {
				again = nil
				end = time.After(answerTime)
			}
			found = append(found, h.nodes...)
			continue
		case <-again:
			ask()
			continue
		case <-ctx.Done():
		case <-end:
		}
		break
	}
	switch {
	case len(found) > 0:
		return found, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	return nil, explainSilence(silent, problem)
}

// explainSilence returns the reason why no other node was found. A machine receives its own
// multicast queries, so a network in silent indicates a local firewall.
func explainSilence(silent []network, err error) error {
	if err != nil {
		return fmt.Errorf("no other node responded, and this node cannot query all networks "+
			"on UDP port 5353 (multicast DNS): %w", err)
	}
	if len(silent) > 0 {
		var names []string
		for _, n := range silent {
			names = append(names, n.Name)
		}
		return fmt.Errorf("cannot discover other nodes: a firewall on this machine drops UDP "+
			"to port 5353 (multicast DNS) on %s", strings.Join(names, ", "))
	}
	return errors.New("no other node responded on this network: none is running, " +
		"its firewall drops UDP to port 5353 (multicast DNS), or the network drops multicast")
}

// response summarizes a received packet: the nodes in a response, or the sender of a query.
type response struct {
	nodes []netip.AddrPort
	asker netip.Addr
}

// receiveResponses parses the packets that arrive at s and sends them to heard, until ctx is done.
func (b *Beacon) receiveResponses(ctx context.Context, s socket, on []network, heard chan<- response) {
	buffer := make([]byte, maxPacket)
	for {
		packet, from, err := s.receive(buffer, on)
		if err != nil {
			return // s is closed
		}
		var message dns.Msg
		if message.Unpack(packet) != nil {
			continue
		}
		h := response{nodes: b.parseAnswer(message.Answer)}
		if !message.Response {
			h = response{asker: from.AddrPort().Addr().Unmap()}
		}
		select {
		case heard <- h:
		case <-ctx.Done():
			return
		}
	}
}

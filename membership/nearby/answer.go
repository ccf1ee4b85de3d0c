package nearby

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"time"

	"github.com/miekg/dns"
)

const (
	// refreshEvery is the interval at which a node checks its machine for new networks.
	refreshEvery = 5 * time.Second
	// answerPause is the minimum time between two multicast responses, from RFC 6762 section 6.
	answerPause = time.Second
	// oneShotTTL is the TTL in seconds of responses to one-shot resolvers, from RFC 6762 section
	// 6.7.
	oneShotTTL = 10
)

// Answer responds to the queries of other nodes until ctx is done. It also serves networks that
// appear while it runs.
func (b *Beacon) Answer(ctx context.Context) {
	for ctx.Err() == nil {
		if s, err := openShared(); err == nil {
			b.answerQuestions(ctx, s)
			_ = s.Close() // there is nothing left to send
		}
		// Retry later. Another process may have exclusive use of the port, or a network may have
		// disappeared.
		select {
		case <-ctx.Done():
		case <-time.After(refreshEvery):
		}
	}
}

// answerQuestions responds to the queries that arrive at s until s fails or ctx is done. Queries
// from port 5353 get a multicast response. They were sent to the group, so a firewall's connection
// tracking would not recognize a unicast response.
func (b *Beacon) answerQuestions(ctx context.Context, s socket) {
	defer context.AfterFunc(ctx, func() { _ = s.SetReadDeadline(time.Unix(1, 0)) })()
	buffer := make([]byte, maxPacket)
	var on []network
	var answer []byte            // to be multicast when it is due, or nil
	var due, refreshed time.Time // refreshed is when the networks were last listed
	var last time.Time           // time of the last multicast
	for ctx.Err() == nil {
		now := time.Now()
		if now.Sub(refreshed) >= refreshEvery {
			on, _ = networks() // without networks, no queries arrive
			s.joinGroups(on)
			refreshed = now
		}
		if answer != nil && !now.Before(due) {
			_ = s.multicast(answer, on) // if it fails, the other node repeats its query
			answer = nil
			last = now
		}
		next := refreshed.Add(refreshEvery)
		if answer != nil && due.Before(next) {
			next = due
		}
		_ = s.SetReadDeadline(next) // if s is closed this fails, and so does receive
		if ctx.Err() != nil {
			return // the deadline above may have overwritten the one set by AfterFunc
		}
		packet, from, err := s.receive(buffer, on)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			continue
		}
		if err != nil {
			return
		}
		switch reply := b.makeReply(packet, from); {
		case reply == nil:
		case from.Port != group.Port:
			_, _ = s.WriteTo(reply, nil, from)
		case answer == nil:
			answer = reply
			// A random delay avoids collisions with the responses of other nodes (section 6).
			due = time.Now().Add(20*time.Millisecond + rand.N(100*time.Millisecond))
			if earliest := last.Add(answerPause); due.Before(earliest) {
				due = earliest
			}
		}
	}
}

// makeReply returns the response to a packet, or nil if it needs none.
func (b *Beacon) makeReply(packet []byte, from *net.UDPAddr) []byte {
	var question, answer dns.Msg
	if question.Unpack(packet) != nil || question.Response || question.Opcode != dns.OpcodeQuery {
		return nil
	}
	for _, q := range question.Question {
		answer.Answer = append(answer.Answer, b.Records(q)...)
	}
	if len(answer.Answer) == 0 || b.isKnown(question.Answer) {
		return nil
	}
	answer.Response = true
	answer.Authoritative = true
	answer.Compress = true
	if from.Port != group.Port { // a one-shot resolver, see section 6.7
		answer.Id = question.Id
		answer.Question = question.Question
		for _, r := range answer.Answer {
			r.Header().Ttl = oneShotTTL
		}
	}
	reply, _ := answer.Pack() // nil if it fails
	return reply
}

// isKnown reports whether a query already lists this node's record (RFC 6762, section 7.1).
func (b *Beacon) isKnown(records []dns.RR) bool {
	return slices.ContainsFunc(records, func(r dns.RR) bool {
		pointer, ok := r.(*dns.PTR)
		return ok && pointer.Ptr == b.ID+"."+service+".local."
	})
}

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
	// refreshEvery is how often a node checks for networks that are new on its machine.
	refreshEvery = 5 * time.Second
	// answerPause is the minimal time between two multicast answers, from RFC 6762 section 6.
	answerPause = time.Second
	// oneShotTTL is for how many seconds a one-shot resolver may cache an answer, from RFC 6762
	// section 6.7.
	oneShotTTL = 10
)

// Answer answers questions of other nodes until ctx ends, on all networks that the machine has at
// the time.
func (b *Beacon) Answer(ctx context.Context) {
	for ctx.Err() == nil {
		if s, err := openShared(); err == nil {
			b.answerQuestions(ctx, s)
			_ = s.Close() // there is nothing left to send
		}
		// Another program may have exclusive use of the port, or a network may have disappeared.
		select {
		case <-ctx.Done():
		case <-time.After(refreshEvery):
		}
	}
}

// answerQuestions answers questions that arrive at s until s fails or ctx ends. Questions from port
// 5353 are answered by multicast: as they were sent to the group, connection tracking of firewalls
// does not recognize a unicast answer.
func (b *Beacon) answerQuestions(ctx context.Context, s socket) {
	defer context.AfterFunc(ctx, func() { _ = s.SetReadDeadline(time.Unix(1, 0)) })()
	buffer := make([]byte, maxPacket)
	var on []network
	var answer []byte            // to be multicast when it is due, or nil
	var due, refreshed time.Time // refreshed is when on was determined
	var last time.Time           // time of the last multicast
	for ctx.Err() == nil {
		now := time.Now()
		if now.Sub(refreshed) >= refreshEvery {
			on, _ = networks() // if it fails, there is nobody to answer
			s.joinGroups(on)
			refreshed = now
		}
		if answer != nil && !now.Before(due) {
			_ = s.multicast(answer, on) // if it fails, the other node will ask again
			answer = nil
			last = now
		}
		next := refreshed.Add(refreshEvery)
		if answer != nil && due.Before(next) {
			next = due
		}
		_ = s.SetReadDeadline(next) // if s is closed this fails, and so does receive
		if ctx.Err() != nil {
			return // this deadline may have replaced the one that was set when ctx ended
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
			// Section 6: other nodes answer, too.
			due = time.Now().Add(20*time.Millisecond + rand.N(100*time.Millisecond))
			if earliest := last.Add(answerPause); due.Before(earliest) {
				due = earliest
			}
		}
	}
}

// makeReply returns the answer to a packet, or nil if there is none.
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

// isKnown reports whether the question lists this node as a known answer (RFC 6762, section 7.1).
func (b *Beacon) isKnown(records []dns.RR) bool {
	return slices.ContainsFunc(records, func(r dns.RR) bool {
		pointer, ok := r.(*dns.PTR)
		return ok && pointer.Ptr == b.ID+"."+service+".local."
	})
}

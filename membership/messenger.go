package membership

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

// callTimeout is the timeout for one message to another node.
const callTimeout = time.Second

// messenger sends messages to other nodes, and probes them.
type messenger struct {
	*env
	view messengerView

	settings atomic.Pointer[string] // see SetSettings
}

// messengerView is the part of a Membership that messenger uses.
type messengerView interface {
	Snapshot() *Snapshot
	peerOf(id string) (p peer, known bool)
	recordSettings(id, settings string)
}

// call sends a message to node id at address and returns its response, within callTimeout.
func (m *messenger) call(ctx context.Context, id, address string, request message) (response, error) {
	request.Settings = *m.settings.Load()
	b, err := json.Marshal(request)
	if err != nil {
		return response{}, err
	}
	return m.callEncoded(ctx, id, address, b)
}

// callEncoded is call with an encoded message.
func (m *messenger) callEncoded(ctx context.Context, id, address string, message []byte) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	b, err := m.cfg.Link.Send(ctx, id, address, message)
	if err != nil {
		return response{}, err
	}
	var a response
	if err := json.Unmarshal(b, &a); err != nil {
		return response{}, fmt.Errorf("invalid response from a member: %w", err)
	}
	m.view.recordSettings(id, a.Settings)
	return a, nil
}

// isReachable reports whether a node responds to a ping now, regardless of gossip.
func (m *messenger) isReachable(ctx context.Context, member Member) bool {
	_, err := m.call(ctx, member.ID, member.Address, message{Ping: true})
	return err == nil
}

// probeIndirectly makes up to limit random live nodes probe node id. reached is true if any of them
// reached it, and sure is true if all of them responded. Replicas come last and need not respond,
// because any number of them may have vanished.
func (m *messenger) probeIndirectly(ctx context.Context, id string, limit int) (reached, sure bool) {
	others := slices.DeleteFunc(slices.Clone(m.view.Snapshot().Members), func(member Member) bool {
		return member.ID == id || member.ID == m.cfg.ID || !member.Live
	})
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	replicas := slices.DeleteFunc(slices.Clone(others), func(member Member) bool { return !member.Replica })
	others = append(slices.DeleteFunc(others, func(member Member) bool { return member.Replica }), replicas...)
	var isReached, isUnsure atomic.Bool
	forAll(others[:min(len(others), limit)], func(member Member) {
		switch a, err := m.call(ctx, member.ID, member.Address, message{Reach: id}); {
		case err != nil && !member.Replica:
			isUnsure.Store(true)
		case a.Reached:
			isReached.Store(true)
		}
	})
	return isReached.Load(), !isUnsure.Load()
}

// canReach performs an indirect probe. It reports whether node id has shown a sign of life within
// the last probe interval, or responds to a ping.
func (m *messenger) canReach(ctx context.Context, id string) bool {
	p, known := m.view.peerOf(id)
	recentSign := time.Since(p.lastSignOfLife()) < m.cfg.ProbeInterval // shorter than refusalPeriod
	if !known || recentSign {
		return recentSign
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout/2) // the requesting member waits for callTimeout
	defer cancel()
	member, known := m.view.Snapshot().Member(id)
	return known && m.isReachable(ctx, member)
}

// callBack reports whether the sender of a message responds at its advertised address.
func (m *messenger) callBack(ctx context.Context, h Hello) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout/2) // the sender waits for callTimeout
	defer cancel()
	return m.isReachable(ctx, Member{ID: h.ID, Address: h.Address})
}

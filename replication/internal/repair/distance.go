package repair

import (
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/replica"
)

// distanceTime is how long a round trip must have been measured before it is known to be no shorter.
const distanceTime = time.Minute

// distance is the shortest round trip to one process of a peer. Load and packet loss only add to a round
// trip, so they do not affect it.
type distance struct {
	shortest time.Duration
	origin   uint64
	since    time.Time // of the first measurement, or zero
}

func (d *distance) update(origin uint64, rtt time.Duration) {
	if d.since.IsZero() || d.origin != origin { // a node that has restarted may have moved
		*d = distance{shortest: rtt, origin: origin, since: time.Now()}
	}
	d.shortest = min(d.shortest, rtt)
}

// MajorityDistance returns the shortest round trip in which this member can reach a majority, or 0 if that
// is unknown or the node is no member. Members that are down count with their last distance, so that an
// outage changes nothing. isSettled is true if all live members have been measured for a minute.
func (m *Monitor) MajorityDistance() (rtt time.Duration, isSettled bool) {
	view := m.cfg.Members.View()
	if !view.InForce(view.Self) {
		return 0, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	rtts := []time.Duration{0}
	isSettled = true
	for _, member := range view.Others {
		p := m.byID[member.ID]
		isMeasured := p != nil && !p.distance.since.IsZero()
		if isMeasured {
			rtts = append(rtts, p.distance.shortest)
		}
		if member.Live && (!isMeasured || time.Since(p.distance.since) < distanceTime) {
			isSettled = false
		}
	}
	majority := quorum.Majority(len(view.Rosters[0]))
	if len(rtts) < majority {
		return 0, false
	}
	slices.Sort(rtts)
	return rtts[majority-1], isSettled
}

// Distance returns the shortest round trip to a peer, or the result of MajorityDistance for this node. It returns 0
// if that is unknown.
func (m *Monitor) Distance(id string) (rtt time.Duration) {
	if id == m.cfg.Members.View().Self {
		rtt, _ = m.MajorityDistance()
		return rtt
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.byID[id]; p != nil {
		return p.distance.shortest
	}
	return 0
}

// publishDistances passes the current distances to the leases of the replica.
func (m *Monitor) publishDistances() {
	majority, _ := m.MajorityDistance()
	m.mu.Lock()
	defer m.mu.Unlock()
	byOrigin := make(map[uint64]time.Duration, len(m.byID))
	for _, p := range m.byID {
		byOrigin[p.distance.origin] = p.distance.shortest
	}
	m.cfg.Replica.SetDistances(replica.Distances{Majority: majority, ByOrigin: byOrigin})
}

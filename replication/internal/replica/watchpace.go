package replica

import "time"

// A hub delivers a change immediately, and paces only a flood. Each step is charged a duration for its work, and
// the next step waits while more than paceAllowance of these charges is outstanding (a leaky bucket). Changes
// accumulate during that wait, so a flood takes a hundred steps per second, each with many writes.
const (
	// writeCharge and deliveryCharge are the charges for each write that a step covers, and for each watch that
	// delivers it. They are many times the CPU time, so that watches take only a small part from the writers.
	writeCharge    = 250 * time.Microsecond
	deliveryCharge = 500 * time.Microsecond
	// floodInterval limits the sum of those charges. It is the time between the steps of a flood.
	floodInterval = 10 * time.Millisecond
	// paceAllowance is enough for one large step, such as a batch, not to delay the next change.
	paceAllowance = floodInterval
	// An expensive step is charged more than floodInterval: crowdCharge for each watch, which limits a hub to
	// 10,000 deliveries per second, or buildChargeFactor times the time that it took to build.
	crowdCharge       = 100 * time.Microsecond
	buildChargeFactor = 10
	// The watches that a step concerns deliver it in turns of turnSize, so that other requests do not queue behind
	// thousands of them. Shorter timers than turnInterval are not precise.
	turnSize     = 20
	turnInterval = time.Millisecond
)

// chargeFor returns the charge for a step that covers some writes, is delivered by some watches, and took the
// given time to build.
func chargeFor(writes uint64, watches int, took time.Duration) time.Duration {
	work := time.Duration(min(writes, maxStepChanges))*writeCharge + time.Duration(watches)*deliveryCharge
	return max(min(work, floodInterval), time.Duration(watches)*crowdCharge, buildChargeFactor*took)
}

// charge postpones the next step until s is paid for. It is called again whenever that charge has grown. An old
// step has no effect, however many slow watches deliver it. The caller holds h.mu.
func (h *watchHub) charge(s *Step) {
	h.dueAt = later(h.dueAt, s.chargedFrom.Add(chargeFor(s.writes, s.turns, s.took)))
}

// takeTurn returns when the calling watch may deliver its changes in s.
func (h *watchHub) takeTurn(s *Step) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	turn := s.builtAt.Add(time.Duration(s.turns/turnSize) * turnInterval)
	s.turns++
	h.charge(s)
	return turn
}

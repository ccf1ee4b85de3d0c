package supervisor

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/text"
)

const (
	statusInterval = time.Second // between checks of the status line
	// watchdogFraction is the number of pings per watchdog timeout, which allows for a late one.
	watchdogFraction = 3
	roundInterval    = 50 * time.Millisecond // between checks of the membership's progress
	// startExtension is how long the supervisor is asked to wait for the next report of a starting node.
	startExtension = time.Minute
)

// Notifier sends messages to the supervisor. It is safe for concurrent use.
type Notifier struct {
	send     func(state string) error
	watchdog time.Duration
	logger   hclog.Logger

	isReadySent atomic.Bool // ReportStatus has sent READY=1
}

// New returns a Notifier that passes its messages to send, which is nil without a supervisor. watchdog is the
// supervisor's watchdog timeout, or zero.
func New(send func(state string) error, watchdog time.Duration, logger hclog.Logger) *Notifier {
	return &Notifier{send: send, watchdog: watchdog, logger: logger}
}

// Notify sends a message to the supervisor.
func (n *Notifier) Notify(message string) {
	if n.send == nil {
		return
	}
	if err := n.send(message); err != nil {
		n.logger.Warn("cannot notify the supervisor", "error", err)
	}
}

// ExtendStart asks the supervisor to wait longer for the node to start, and sets the status.
func (n *Notifier) ExtendStart(status string) {
	n.Notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\nSTATUS=%s", startExtension.Microseconds(), status))
}

// Reload calls reload, and reports its start and its end.
func (n *Notifier) Reload(reload func()) {
	isReady := n.isReadySent.Load() // a reload must not send the first READY=1
	if isReady {
		n.Notify("RELOADING=1")
	}
	reload()
	if isReady {
		n.Notify("READY=1")
	}
}

// ReportStatus sends this node's status to the supervisor until ctx is done. It reports the node as
// ready once the node has looked for other members, even if it found none. Otherwise the unit of a
// node that is ordered after this one would never start.
func (n *Notifier) ReportStatus(ctx context.Context, statusLine func() string, discovered <-chan struct{}) {
	n.Notify("STATUS=" + statusLine())
	select {
	case <-ctx.Done():
		return
	case <-discovered:
	}
	sent := statusLine()
	n.Notify("READY=1\nSTATUS=" + sent)
	n.isReadySent.Store(true)
	for sleep.For(ctx, statusInterval) == nil {
		if line := statusLine(); line != sent {
			sent = line
			n.Notify("STATUS=" + line)
		}
	}
}

// StatusLine returns a one-line summary of a node's readiness and the number of live members. err is the
// reason why the node is not ready, or nil.
func StatusLine(s *membership.Snapshot, cluster, address string, err error) string {
	reason := strings.Join(strings.Fields(fmt.Sprint(err)), " ") // a line break would start another variable
	if err != nil && !s.Joined() {
		return fmt.Sprintf("Joining at %s: %s", address, reason)
	}
	members := fmt.Sprintf("%d of %s alive in cluster %s",
		s.Alive(), text.Count(s.Known(), "member", "members"), cluster)
	if err != nil {
		return fmt.Sprintf("Not ready at %s: %s; %s", address, reason, members)
	}
	return fmt.Sprintf("Ready at %s; %s", address, members)
}

// Progress holds the counters that show whether a node is making progress.
type Progress struct {
	Syncs  func() uint64 // number of journal syncs
	Probe  func() error  // forces a journal sync; blocks while the disk hangs
	Rounds func() uint64 // number of periodic membership rounds
}

// FeedWatchdog feeds the watchdog several times per timeout until ctx is done, but only while the journal
// and the membership make progress. If either hangs, the node is useless and must be restarted. It returns
// immediately if there is no watchdog.
//
// A disk that is full or returns errors does not count as hung. A restart would not help, and the
// node can still serve reads.
func (n *Notifier) FeedWatchdog(ctx context.Context, p Progress) {
	for n.watchdog > 0 {
		syncs := p.Syncs()
		rounds := p.Rounds()
		if sleep.For(ctx, n.watchdog/watchdogFraction) != nil {
			return
		}
		if p.Syncs() == syncs {
			_ = p.Probe() // errors are reported elsewhere, and show that the disk responds
		}
		for p.Rounds() == rounds {
			if sleep.For(ctx, roundInterval) != nil {
				return
			}
		}
		n.Notify("WATCHDOG=1")
	}
}

// Idle calls wait and returns its result. It feeds the watchdog in the meantime, so that the supervisor sees a
// healthy service.
func (n *Notifier) Idle(ctx context.Context, wait func() error) error {
	feeding, stop := context.WithCancel(ctx)
	var feeder sync.WaitGroup
	if n.watchdog > 0 {
		feeder.Go(func() {
			n.Notify("WATCHDOG=1")
			for sleep.For(feeding, n.watchdog/watchdogFraction) == nil {
				n.Notify("WATCHDOG=1")
			}
		})
	}
	err := wait()
	stop()
	feeder.Wait() // a ping after STOPPING=1 would restart the watchdog
	return err
}

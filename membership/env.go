package membership

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership/roster"
)

// env is what all parts of a Membership share. New sets the fields, which then need no lock.
type env struct {
	cfg    Config
	logger hclog.Logger
	ledger *roster.Ledger
	// previousMembers are the other members of the cluster that this node was in before its data
	// was archived. The node must rejoin them. The map is nil if the node was never in a cluster,
	// and may otherwise be empty.
	previousMembers map[string]info
	exit            exitSignal
	loggedWarnings  sync.Map // see warnOnce
}

// lostCluster reports whether this node was in a cluster but no longer has its roster. Such a node
// never bootstraps a cluster, because the old one may still be running, and clients expect their
// data there.
func (e *env) lostCluster() bool {
	return e.previousMembers != nil && e.ledger.Roster().IsZero()
}

// wasIn reports whether this node was in a cluster before its data was archived.
func (e *env) wasIn(cluster string) bool {
	for _, i := range e.previousMembers {
		if i.Cluster == cluster {
			return true
		}
	}
	return false
}

// seedAddresses returns the configured seeds. For a node that has lost its cluster, it adds the
// addresses of the previous members.
func (e *env) seedAddresses() []string {
	seeds := slices.Clone(e.cfg.Seeds)
	if e.ledger.Roster().IsZero() {
		for _, i := range e.previousMembers {
			seeds = append(seeds, i.Address)
		}
	}
	return seeds
}

// cannotStore reports whether a node says that its disk is full, failed or hung.
func (e *env) cannotStore(member Member) bool {
	return member.Disk != "" && (member.Disk == e.cfg.FullDisk || slices.Contains(e.cfg.BrokenDisks, member.Disk))
}

// isOnlyMember reports whether this node is the only member of its cluster. There may be learners.
func (e *env) isOnlyMember() bool {
	r := e.ledger.Roster()
	return r.Has(e.cfg.ID) && len(r.Members()) == 1
}

// removalError returns the error that reports that this node was removed from the cluster of r.
func (e *env) removalError(r roster.Roster) error {
	if e.cfg.Replica && !r.IsZero() && !slices.Contains(r.Added, e.cfg.ID) {
		return ErrReplicaRemoved
	}
	return ErrRemoved
}

// warnOnce logs a warning once per distinct error text, for errors that recur on every attempt.
func (e *env) warnOnce(message string, err error) {
	if _, before := e.loggedWarnings.LoadOrStore(err.Error(), true); !before {
		e.logger.Warn(message, "error", err)
	}
}

// exitSignal implements Membership.Fatal.
type exitSignal struct {
	fatal chan error
	// isExiting is set after a fatal error. The process then no longer represents its node id.
	isExiting atomic.Bool
	// leaving is set while Leave runs. It defers the fatal ErrRemoved until Leave has informed
	// enough members.
	leaving atomic.Bool
}

// reportFatal delivers err through Fatal, unless an earlier error is still pending.
func (e *exitSignal) reportFatal(err error) {
	if e.leaving.Load() && errors.Is(err, ErrRemoved) {
		return
	}
	e.isExiting.Store(true)
	select {
	case e.fatal <- err:
	default: // one reason is sufficient
	}
}

// atomicValue holds an immutable value, so that a snapshot can read the state of a part without its
// lock.
type atomicValue[T any] struct{ p atomic.Pointer[T] }

// Load returns the zero value before the first Store.
func (a *atomicValue[T]) Load() (value T) {
	if p := a.p.Load(); p != nil {
		return *p
	}
	return value
}

// Store replaces the value.
func (a *atomicValue[T]) Store(value T) { a.p.Store(&value) }

package membership

import (
	"errors"
	"fmt"
)

// MinProtocol is the lowest [Protocol] with which this release shares a cluster. An older node
// is never live, and its requests are rejected.
const MinProtocol = revision130

// ErrOutdated is returned by Admit for a node whose protocol revision is below MinProtocol.
var ErrOutdated = errors.New("only adjacent releases can share a cluster")

// CheckRelease returns an error that wraps ErrOutdated if the member ran a release below MinProtocol
// when this node last heard of it.
func (m Member) CheckRelease() error {
	if m.Vacant {
		return nil
	}
	return info{Name: m.Name, Address: m.Address, Version: m.Version, Protocol: m.Protocol}.checkRelease()
}

// isOutdated is false for the placeholder of a node whose info has not arrived yet.
func (i info) isOutdated() bool { return i.Address != "" && i.Protocol < MinProtocol }

func (i info) checkRelease() error {
	if !i.isOutdated() {
		return nil
	}
	return fmt.Errorf("%w: %s at %s last reported version %s; upgrade it to %s or later",
		ErrOutdated, i.Name, i.Address, i.Version, releases[MinProtocol])
}

// atomicSupportError is the ErrOutdated for a node that would bypass the heads of atomic databases.
type atomicSupportError struct{ database, address, release string }

// Error implements error.
func (e atomicSupportError) Error() string {
	return "the cluster has " + e.database + ", which the node at " + e.address +
		" does not support; upgrade it to " + e.release + " or later"
}

// Unwrap returns ErrOutdated.
func (atomicSupportError) Unwrap() error { return ErrOutdated }

// checkAtomicSupport rejects a node without AtomicDatabases while there is an atomic database, and
// one without AtomicZero while database 0 is atomic. It may block.
func (m *Membership) checkAtomicSupport(protocol uint8, address string) error {
	m.refreshAtomicDatabase(protocol)
	return m.checkCachedAtomicSupport(protocol, address)
}

// refreshAtomicDatabase updates m.hasAtomicDatabase if it matters for a node with this protocol
// revision. It may block.
func (m *Membership) refreshAtomicDatabase(protocol uint8) {
	if !AtomicDatabases.isIn(protocol) && m.cfg.HasAtomicDatabase != nil {
		m.hasAtomicDatabase.Store(m.cfg.HasAtomicDatabase())
	}
}

// checkCachedAtomicSupport is checkAtomicSupport for callers that hold memberlist's lock. Every join
// and every request of an outdated node refreshes the value that it uses.
func (m *Membership) checkCachedAtomicSupport(protocol uint8, address string) error {
	var err error
	switch {
	case !AtomicZero.isIn(protocol) && m.cfg.HasAtomicZero != nil && m.cfg.HasAtomicZero():
		err = atomicSupportError{"an atomic database 0", address, AtomicZero.release()}
	case !AtomicDatabases.isIn(protocol) && m.hasAtomicDatabase.Load():
		err = atomicSupportError{"an atomic database", address, AtomicDatabases.release()}
	default:
		return nil
	}
	m.warnOnce("rejected a node of an outdated release", err)
	return err
}

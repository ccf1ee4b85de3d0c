package transport

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"
)

const defaultMaxUnclaimed = 1024

// Config configures a Transport. A zero field selects the default.
type Config struct {
	// Bind is the address to listen on, as host:port. The host is an IPv4 address, an IPv6 address
	// in brackets, or a name, of which one address is used. 0.0.0.0 means all IPv4 addresses. [::]
	// or an empty host means all addresses of both families if the system supports that. Port 0
	// chooses a port that is free for both TCP and UDP. Required.
	Bind string

	// Logger receives messages about connections. The default discards them.
	Logger hclog.Logger

	// SniffTimeout is how long an accepted connection may stay silent before it is closed. By
	// default there is no timeout, because connection pools connect before they have anything to
	// send. Silent connections count against MaxUnclaimed.
	SniffTimeout time.Duration

	// MaxUnclaimed is the maximum number of unclaimed connections. A further connection evicts the
	// oldest once that has waited 500 ms. Each costs a file descriptor and a goroutine. The default
	// is 1024. Under overload, as many again may wait to be admitted.
	MaxUnclaimed int

	// IsUrgent reports whether a connection that starts with the given bytes is admitted immediately under
	// overload, as gossip is. It must not keep the bytes. By default no request connection is urgent.
	IsUrgent func(first []byte) bool

	// InProcess delivers further connections for [Transport.Requests], from clients in this process. It
	// must never be closed.
	InProcess <-chan net.Conn

	// Allow reports whether gossip with remote is allowed, in both directions. If it is not,
	// packets are silently dropped, dials fail, and accepted streams are closed. A node uses it to
	// hold back gossip while it is starting, and tests use it to simulate partitions. An accepted
	// stream has an ephemeral remote port, so blocking a member by port needs an Allow on both
	// sides. Allow is called concurrently. The default allows everything.
	Allow func(remote netip.AddrPort) bool
}

// Validate returns an error that lists all problems of c, or nil.
func (c Config) Validate() error {
	var problems []error
	if _, _, err := net.SplitHostPort(c.Bind); err != nil {
		problems = append(problems, fmt.Errorf("bind address %q is not host:port: %w", c.Bind, err))
	}
	if c.SniffTimeout < 0 {
		problems = append(problems, fmt.Errorf("sniff timeout %v is negative", c.SniffTimeout))
	}
	if c.MaxUnclaimed < 0 {
		problems = append(problems, fmt.Errorf("limit of %d unclaimed connections is negative", c.MaxUnclaimed))
	}
	return errors.Join(problems...)
}

func (c Config) withDefaults() Config {
	c.Logger = cmp.Or(c.Logger, hclog.NewNullLogger())
	c.MaxUnclaimed = cmp.Or(c.MaxUnclaimed, defaultMaxUnclaimed)
	if c.IsUrgent == nil {
		c.IsUrgent = func([]byte) bool { return false }
	}
	if c.Allow == nil {
		c.Allow = func(netip.AddrPort) bool { return true }
	}
	return c
}

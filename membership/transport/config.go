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

// Config configures a Transport. Zero fields mean their defaults.
type Config struct {
	// Bind is the address to listen on, as host:port. The host is an IPv4 address, an IPv6 address
	// in brackets, or a name, of which one address is used. 0.0.0.0 means all IPv4 addresses. [::]
	// or an empty host means all addresses of both families if the system supports that. Port 0
	// chooses a port that is free for both TCP and UDP. Required.
	Bind string

	// Logger gets messages about connections. Default: none.
	Logger hclog.Logger

	// SniffTimeout is how long an accepted connection may stay silent before it is closed. By default
	// there is no timeout, because connection pools connect before they have anything to send. Silent
	// connections count against MaxUnclaimed.
	SniffTimeout time.Duration

	// MaxUnclaimed is the maximal number of accepted connections that are unclaimed. One more
	// closes the oldest as soon as that has had 500 ms. Default 1024. Each costs a file descriptor
	// and a goroutine.
	MaxUnclaimed int

	// Allow is for nodes that have opened their port but do not take part yet, and for tests that
	// cut members off from each other. Gossip with remote, in both directions, is possible only
	// while Allow returns true. Otherwise packets are silently dropped, dials fail, and accepted
	// streams are closed. The remote port of an accepted stream is an ephemeral one, so cutting off
	// a member by its port needs an Allow on both sides. It is called concurrently. Default:
	// everything is allowed.
	Allow func(remote netip.AddrPort) bool
}

// Validate returns an error with everything that is wrong with c.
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
	if c.Allow == nil {
		c.Allow = func(netip.AddrPort) bool { return true }
	}
	return c
}

package lookup

import (
	"context"
	"errors"
	"net"
)

// askSystem does one lookup with the settings of net.DefaultResolver. It uses a copy, because a net.Resolver
// would merge the lookup with a slow one that is still running.
func askSystem(ctx context.Context, q question) (found result) {
	defaults := net.DefaultResolver
	dial := defaults.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	system := &net.Resolver{PreferGo: defaults.PreferGo, StrictErrors: defaults.StrictErrors}
	// Package net would wait for a silent name server until its timeout, even after a cancellation.
	system.Dial = func(query context.Context, network, server string) (net.Conn, error) {
		conn, err := dial(query, network, server)
		if err == nil {
			context.AfterFunc(query, func() {
				if errors.Is(query.Err(), context.Canceled) {
					_ = conn.Close() // it is usually closed already
				}
			})
		}
		return conn, err
	}
	if q.isSRV {
		_, found.records, found.err = system.LookupSRV(ctx, "", "", q.name)
	} else {
		found.ips, found.err = system.LookupNetIP(ctx, "ip", q.name)
	}
	return found
}

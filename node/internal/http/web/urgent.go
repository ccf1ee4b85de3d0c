package web

import (
	"bytes"
	"slices"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/secret"
)

// IsUrgent implements transport.Config.IsUrgent. It recognizes other nodes and health checks by their ALPN protocol,
// or without TLS by their path. A client that imitates them only skips a queue.
func IsUrgent(first []byte) bool {
	const tlsHandshake = "\x16"
	marks := []string{secret.Protocol, client.HealthProtocol}
	if !bytes.HasPrefix(first, []byte(tlsHandshake)) {
		first, _, _ = bytes.Cut(first, []byte("\n"))
		marks = []string{" " + wire.PeerPath, " /-/healthy", " /-/ready", "OPTIONS / "}
	}
	return slices.ContainsFunc(marks, func(mark string) bool { return bytes.Contains(first, []byte(mark)) })
}

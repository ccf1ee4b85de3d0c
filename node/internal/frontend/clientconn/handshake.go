package clientconn

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

const (
	// warningInterval is the minimum time between warnings about failed handshakes, which anyone can cause.
	warningInterval = time.Minute
	// maxInterruptions is the number of handshakes that one host must interrupt within warningInterval to cause a
	// warning. Single ones are normal: go-redis, for example, connects to all Sentinels and keeps the fastest.
	maxInterruptions = 10
	// maxHosts limits the memory for counting interruptions.
	maxHosts = 1000
)

// handshakeWarnings selects the failed handshakes that are worth a warning. It is safe for concurrent use.
type handshakeWarnings struct {
	mu            sync.Mutex // guards the fields below
	warnedAt      time.Time
	countedSince  time.Time
	interruptions map[string]int // by host
}

// shouldWarn records that the handshake of a client on host has failed with err.
func (w *handshakeWarnings) shouldWarn(host string, err error, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if isInterruption(err) {
		if now.Sub(w.countedSince) >= warningInterval || len(w.interruptions) == maxHosts {
			w.countedSince = now
			w.interruptions = make(map[string]int)
		}
		w.interruptions[host]++
		if w.interruptions[host] < maxInterruptions {
			return false
		}
	}
	if now.Sub(w.warnedAt) < warningInterval {
		return false
	}
	w.warnedAt = now
	return true
}

// isInterruption reports whether a handshake ended because of its connection, and not because of a TLS message.
func isInterruption(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && (op.Op == "read" || op.Op == "write") || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// explainHandshake returns the reason for a warning. Its length is limited, because it can quote the client.
func explainHandshake(err error) string {
	// A client that rejects the certificate does not always say so in a way that crypto/tls understands. Node.js
	// closes the connection, and OpenSSL sends an alert that is reported as a bad record.
	if isInterruption(err) || err.Error() == "local error: tls: bad record MAC" {
		return fmt.Sprintf("%v; the client may have rejected this node's certificate, so check its CA file", err)
	}
	return fmt.Sprintf("%.200s", err)
}

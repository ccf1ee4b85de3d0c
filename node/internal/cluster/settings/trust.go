package settings

import (
	"sync"

	"github.com/protocol7/snakes/membership"
)

// tlsAgreement compares a member's CA, or its lack of TLS, with that of a majority of the members.
type tlsAgreement int

const (
	tlsUndecided tlsAgreement = iota // no majority is known to agree
	tlsLikeMajority
	tlsUnlikeMajority
)

// compareTLS returns the tlsAgreement of this node. Members that are down count with their last settings, so that
// a rolling restart does not change the result. Members that clients cannot verify anyway do not count.
func compareTLS(s *membership.Snapshot) tlsAgreement {
	type issuer struct {
		hasTLS bool
		ca     string
	}
	self, _ := s.Member(s.Self)
	own := Parse(self.Settings)
	counts := make(map[issuer]int)
	for _, m := range s.Members {
		if !self.Counted || !m.Counted || m.Settings == "" {
			continue
		}
		if other := Parse(m.Settings); !other.CertificateMismatch {
			counts[issuer{other.TLS, other.CA}]++
		}
	}
	for common, count := range counts {
		switch {
		case count <= s.Known()/2:
		case common == issuer{own.TLS, own.CA}:
			return tlsLikeMajority
		default:
			return tlsUnlikeMajority
		}
	}
	return tlsUndecided
}

// clientTrust estimates whether clients reject this node, assuming that they accept the majority.
//
// While a CA is being replaced, the first and the last member differ from the majority, but clients accept both
// CAs. A failover would only make them resend commands. A Sentinel master that agreed with the majority before
// therefore keeps its role until a handshake fails.
type clientTrust struct {
	mu       sync.Mutex // guards the fields below
	isExempt bool
	failures uint64 // the number of failed handshakes before the node started to differ
}

// update reports whether other members should be preferred as the Sentinel master.
func (c *clientTrust) update(agreement tlsAgreement, isMaster bool, failedHandshakes uint64) (isDistrusted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if agreement != tlsUnlikeMajority {
		c.isExempt = c.isExempt || agreement == tlsLikeMajority
		c.failures = failedHandshakes
		return false
	}
	c.isExempt = c.isExempt && isMaster && failedHandshakes == c.failures
	return !c.isExempt
}

// IsDistrusted reports whether other members should be preferred as the Sentinel master, because clients may reject
// the TLS settings of this node. It must be called regularly, with the total number of failed handshakes.
func (t *Tracker) IsDistrusted(isMaster bool, failedHandshakes uint64) bool {
	return t.trust.update(t.parseSnapshot().tls, isMaster, failedHandshakes)
}

// TrustAdvice returns a warning if the TLS settings of this node differ from those of the majority, or "".
func (t *Tracker) TrustAdvice() string {
	switch {
	case t.parseSnapshot().tls != tlsUnlikeMajority:
		return ""
	case t.authority() != nil:
		return "most members do not use this node's CA, so clients may reject it; unless you are switching to " +
			"this CA, replace the file in --tls-ca-key with theirs, or restart this node with their TLS flags"
	}
	return "most members have other TLS settings, so clients may reject this node; " +
		"restart it with --tls-ca-key or --tls-cert as on those members"
}

package settings

import (
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/credentials"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// Shared is the content of membership.Member.Settings. Clients see only the embedded part.
type Shared struct {
	client.Settings
	// Digests is client.Members.TokenDigests.
	Digests []string `json:"digests,omitempty"`
	// Caches has the prefixes of the scopes with eviction. It is nil only if they are unknown.
	Caches []string `json:"caches"`
	// Verifiable reports whether the node's certificate is valid for its advertised address.
	Verifiable bool `json:"verifiable,omitempty"`
}

// Parse returns the zero value if the settings are unknown.
func Parse(text string) (s Shared) {
	_ = json.Unmarshal([]byte(text), &s) // fails only for an empty text
	return s
}

// Tracker encodes the settings of this node, and compares them with those of the other nodes. It is safe for
// concurrent use once its fields are set.
type Tracker struct {
	Self string // the id of this node
	// Own is the part of the settings that is fixed at startup.
	Own         client.Settings
	IsReplica   bool
	Credentials *credentials.Store
	// Membership is nil until it exists, because it needs the settings. Only Encode may be called before then.
	Membership *membership.Membership

	parsed atomic.Pointer[parsedSnapshot]
	trust  clientTrust
}

func (t *Tracker) address() string { return t.Membership.Hello().Address }

// authority returns the CA from which this node issues its certificate, or nil.
func (t *Tracker) authority() *certs.Authority {
	ca, _ := t.Credentials.Certificate().(*certs.Authority)
	return ca
}

// Encode returns the current settings of this node.
func (t *Tracker) Encode() string {
	s := Shared{Settings: t.Own, Digests: t.Credentials.TokenDigests(), Caches: []string{}}
	s.SeveralSecrets = t.Credentials.Secrets().Len() > 1
	for _, scope := range t.Credentials.Tokens.Load().Scopes() {
		if scope.Evicts {
			s.Caches = append(s.Caches, scope.Prefix)
		}
	}
	if t.Credentials.HasTLS() && t.Membership != nil { // the membership determines the address
		s.Verifiable = t.Credentials.Certificate().IsValidFor(t.address())
		s.CertificateMismatch = t.HasCertificateMismatch()
	}
	if ca := t.authority(); ca != nil {
		s.CA = ca.Fingerprint()
	}
	return string(wire.EncodeLine(s))
}

// liveNode is a live node with its parsed settings.
type liveNode struct {
	membership.Member
	shared Shared
}

// parsedSnapshot caches what is derived from the settings in a snapshot.
type parsedSnapshot struct {
	source *membership.Snapshot
	nodes  []liveNode
	tls    tlsAgreement
}

// liveNodes returns the live nodes, including this one. The caller must not modify the result.
func (t *Tracker) liveNodes() []liveNode { return t.parseSnapshot().nodes }

func (t *Tracker) parseSnapshot() *parsedSnapshot {
	s := t.Membership.Snapshot()
	if last := t.parsed.Load(); last != nil && last.source == s {
		return last
	}
	parsed := &parsedSnapshot{source: s, tls: compareTLS(s)}
	for _, m := range s.Members {
		if m.Live {
			parsed.nodes = append(parsed.nodes, liveNode{m, Parse(m.Settings)})
		}
	}
	t.parsed.Store(parsed)
	return parsed
}

// countNodes returns the number of live nodes for which is returns true.
func (t *Tracker) countNodes(is func(liveNode) bool) (count int) {
	for _, m := range t.liveNodes() {
		if is(m) {
			count++
		}
	}
	return count
}

// CountOpenNodes returns the number of nodes that bypass the tokens of the members without --open-to-clients.
func (t *Tracker) CountOpenNodes() int {
	if t.countNodes(func(m liveNode) bool { return m.Counted && m.shared.Tokens }) == 0 {
		return 0
	}
	return t.countNodes(func(m liveNode) bool { return m.shared.IsOpenUnconfirmed() })
}

// CountOtherTokenFiles returns the number of live nodes whose token file differs from that of this node.
func (t *Tracker) CountOtherTokenFiles() int {
	self, _ := t.Membership.Snapshot().Member(t.Self)
	own := Parse(self.Settings).Digests
	return t.countNodes(func(m liveNode) bool { return token.DigestsDiffer(own, m.shared.Digests) })
}

// HasCertificateMismatch reports whether clients can verify a healthy member at its advertised address, but not
// this node. If they can verify none, they must be using another name. No client is directed to a replica.
func (t *Tracker) HasCertificateMismatch() bool {
	certificate := t.Credentials.Certificate()
	if certificate == nil || t.IsReplica || certificate.IsValidFor(t.address()) {
		return false
	}
	return t.countNodes(func(m liveNode) bool {
		isHealthy := m.ID != t.Self && m.Counted && m.Synced && m.State == membership.Alive && m.Disk == ""
		return isHealthy && (m.shared.Verifiable || m.shared.TLS && certificate.IsValidFor(m.Address))
	}) > 0
}

// CheckEviction returns an error if most members would not evict keys in scope.
func (t *Tracker) CheckEviction(scope token.Scope) error {
	objections := t.countNodes(func(m liveNode) bool {
		return m.ID != t.Self && m.Counted && m.shared.Caches != nil && !slices.Contains(m.shared.Caches, scope.Prefix)
	})
	if objections >= replication.Majority(t.Membership.Snapshot().Known()) {
		return errkind.Errorf(errors.ErrUnsupported,
			"Most members have no token with eviction for these keys. Copy the current token file to all nodes.")
	}
	return nil
}

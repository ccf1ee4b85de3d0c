package settings

import (
	"strings"
	"testing"
)

func TestAMasterKeepsItsRoleWhileClientsAcceptBothCAs(t *testing.T) {
	// In each step, the node is like the majority (=), unlike it (x) or undecided (?). M marks the master, and ! a
	// failed handshake.
	for steps, wantDistrusted := range map[string]bool{
		"=M xM xM":     false,
		"=M! ?M xM":    false,
		"=M xM! xM":    true,
		"=M xM! =M xM": false,
		"= x":          true,
		"= x xM":       true,
		"?M xM":        true,
		"?!":           false,
	} {
		var trust clientTrust
		var failures uint64
		var got bool
		for step := range strings.FieldsSeq(steps) {
			failures += uint64(strings.Count(step, "!"))
			agreement := map[byte]tlsAgreement{'=': tlsLikeMajority, 'x': tlsUnlikeMajority, '?': tlsUndecided}[step[0]]
			got = trust.update(agreement, strings.Contains(step, "M"), failures)
		}
		if got != wantDistrusted {
			t.Errorf("%s: got %t, want %t", steps, got, wantDistrusted)
		}
	}
}

package verdict

import (
	"crypto/tls"
	"slices"
	"strings"
	"testing"
)

func TestForceIsNotOfferedAgainstRunningMembers(t *testing.T) {
	untrusted := &tls.CertificateVerificationError{}
	for _, row := range []struct {
		links []string
		err   error // of the request to b
		want  bool
	}{
		{nil, nil, true},
		{[]string{"a>b refused", "a>c refused"}, nil, true},
		{[]string{"a>b silent", "a>c silent"}, nil, true},
		{[]string{"a>b secret", "a>c secret"}, nil, false},
		{[]string{"a>b secret"}, nil, false},
		{[]string{"a>b silent", "a>c secret"}, nil, false},
		{[]string{"a>b clock", "a>c clock"}, nil, false},
		{[]string{"a>b release", "a>c release"}, nil, false},
		{[]string{"a>b large-packets", "a>c large-packets"}, nil, false},
		{nil, untrusted, false},
		{[]string{"a>b other-node"}, untrusted, true},
	} {
		all := withTroubles(views("a:+--|", "b", "c"), row.links...)
		if row.err != nil {
			all[1].Err = row.err
		}
		got := slices.ContainsFunc(Of(all, now).Problems, func(p Problem) bool {
			return p.LastResort != nil && strings.Contains(p.LastResort.Command, "--force")
		})
		if got != row.want {
			t.Errorf("%v, %v: offers --force: got %t, want %t", row.links, row.err, got, row.want)
		}
	}
}

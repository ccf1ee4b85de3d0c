package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/cluster/addresses"
)

func TestJoinMixesSRVNamesWithAddresses(t *testing.T) {
	c := Config{Join: []string{"a, DNSSRV+_snakes._tcp.example.", "mdns,dnssrv+b"}}
	want := []string{"a:9000", "dnssrv+_snakes._tcp.example.", "dnssrv+b"}
	if got, err := addresses.ParseSeeds(c.Join, DefaultPort); err != nil || !slices.Equal(got, want) {
		t.Errorf("ParseSeeds: got %q and %v, want %q", got, err, want)
	}
	if got, err := c.Seeds(); err != nil || !slices.Equal(got, want[:1]) {
		t.Errorf("Seeds: got %q and %v, want %q", got, err, want[:1])
	}
}

func TestJoinRejectsInvalidSRVNames(t *testing.T) {
	for seed, want := range map[string]string{
		"dnssrv+example:9000":   "must not have a port",
		"dnssrv+":               "needs a DNS name",
		"dnssrv+10.0.0.1":       "needs a DNS name",
		"dnssrv+::1":            "needs a DNS name",
		"dnssrv+http://example": "needs a DNS name",
		"dnssrv+dnssrv+example": "needs a DNS name",
		"dns+example:9000":      "unknown prefix",
		"dnssrvnoa+example":     "unknown prefix",
	} {
		if err := (Config{Join: []string{seed}}).Validate(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want an error with %q", seed, err, want)
		}
	}
}

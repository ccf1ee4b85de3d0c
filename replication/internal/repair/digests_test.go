package repair

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/replica"
)

func TestDigestMismatchIsReportedOnlyIfItPersists(t *testing.T) {
	for name, row := range map[string]struct {
		exchanges string // blanks between; own and theirs: a set and a digest each, 6 s apart
		want      bool
	}{
		"once":                         {"1x1y", false},
		"not for long":                 {"1x1y 1x1y 1x1y", false},
		"for long":                     {"1x1y 1x1y 1x1y 1x1y", true},
		"equal digests":                {"1x1x 1x1x 1x1x 1x1x 1x1x", false},
		"other sets":                   {"1x2y 1x2y 1x2y 1x2y 1x2y", false},
		"a write between each":         {"1x1y 2x2y 3x3y 4x4y 5x5y 6x6y", false},
		"writes all the time":          {"1x1y 2z2y 3x3y 4z4x 5x5y 6x6y", false},
		"a write between, then none":   {"1x1y 2x2y 2x2y 2x2y 2x2y", true},
		"confirmed after a write":      {"1x1y 1x1y 1x2y 3x3y 3x3y", true},
		"equal between":                {"1x1y 1x1y 1x1x 1x1y 1x1y 1x1y", false},
		"other sets between":           {"1x1y 1x2y 1x1y 1x2y 1x1y", false},
		"digests change":               {"1x1y 1x1y 1z1x 1z1x", true},
		"equal again after a mismatch": {"1x1y 1x1y 1x1y 1x1y 1x1x", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &Syncer{cfg: config{Config: replica.Config{Logger: hclog.NewNullLogger()}}, peers: &peers{byID: make(map[string]*peer)}}
			for e := range strings.FieldsSeq(row.exchanges) {
				s.compareDigests("b", kv.Status{SeenHash: uint64(e[0]), Digest: uint64(e[1])}, kv.Status{SeenHash: uint64(e[2]), Digest: uint64(e[3])})
				time.Sleep(6 * time.Second)
			}
			if got := s.Stats().Mismatches == 1; got != row.want {
				t.Errorf("%s: mismatch: got %t, want %t", name, got, row.want)
			}
		})
	}
}

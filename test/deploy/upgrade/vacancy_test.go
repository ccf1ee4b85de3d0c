//go:build system

package upgrade

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// A member of the previous release is frozen, so that it never restarts, until the others have purged
// tombstones without it. It must copy all data again, even if they were downgraded in the meantime.
func TestAMemberOfThePreviousReleaseResynchronizes(t *testing.T) {
	t.Parallel()
	resynchronizeOldMember(t, buildPrevious(t))
}

func resynchronizeOldMember(t *testing.T, old string) {
	current := cluster.Binary(t)
	for name, survivors := range map[string]string{"upgraded survivors": current, "downgraded survivors": old} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--tombstone-age", "1s"}, Env: []string{"GOMEMLIMIT=32MiB"}})
			a, b, absent := c.Node(0), c.Node(1), c.Node(2)
			absent.Binary = old
			c.Start()
			cluster.Must(t, a.Put("deleted?w=all", "old").Expect(201))
			absent.Freeze()
			c.AwaitState(patience, "failed", absent, a, b)
			cluster.Must(t, errors.Join(a.Delete("deleted").Expect(204), a.Put("written", "new").Expect(201)))
			writeExpiringKeys(t, a, 8000) // a quarter of the 8 MiB for the index holds 7,300 of these
			c.Await(patience, "the tombstones to be purged", func() error { return errors.Join(checkVacated(a, absent), checkVacated(b, absent)) })
			for _, n := range []*cluster.Node{a, b} {
				n.Stop()
				n.Binary = survivors
				n.Start()
			}

			absent.Thaw()
			c.Await(patience, "the member to archive its data", func() error {
				if absent.Get("deleted").Expect(200) == nil {
					t.Fatal("the deleted key is back")
				}
				return absent.Get("written?r=all").Expect(200, "new")
			})
			c.AwaitMembers(patience)
			c.AwaitConverged(patience)
			for _, n := range c.Nodes() {
				cluster.Must(t, n.Get("deleted?r=one").Expect(404))
			}
		})
	}
}

// writeExpiringKeys writes long plain keys that expire after a second, in batches.
func writeExpiringKeys(t *testing.T, n *cluster.Node, count int) {
	const batch = 250
	for sent, stored := 0, 0; stored < count; {
		var puts strings.Builder
		for range batch {
			sent++
			fmt.Fprintf(&puts, `{"put":"%0200d","value":"1","ttl":"1s"}`, sent)
		}
		response := n.Do(http.MethodPost, "/-/batch", puts.String())
		if stored += strings.Count(response.Body, `"status":201`); sent > 2*count {
			t.Fatalf("stored %d of %d keys: %.500s", stored, sent, response)
		}
	}
}

// checkVacated returns an error unless n has no tombstones, and still counts the absent member.
func checkVacated(n, absent *cluster.Node) error {
	m, err := n.Members()
	if _, listed := m.Find(absent); err == nil && (m.Tombstones > 0 || m.Known != 3 || !listed) {
		return fmt.Errorf("%s sees %v", n, m)
	}
	if table := n.Do(http.MethodGet, "/-/members?format=text", "").Body; !strings.Contains(table, "failed(needs-resync)") {
		return fmt.Errorf("%s sees:\n%s", n, table)
	}
	return err
}

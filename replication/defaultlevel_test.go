package replication_test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestDefaultLevelOfQuorumDoesNotWaitForADistantNode(t *testing.T) {
	const distance = 40 * time.Millisecond
	for configured, want := range map[replication.Level]string{replication.LevelDefault: "3/3", replication.LevelQuorum: "2/3"} {
		inCluster(t, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.members.change(func(v *replication.View) { v.DefaultLevel = configured })
			cl.spoil("c", takes(distance))
			wantReceipt(t, a.mustPut(t, "foo", "v", replication.LevelDefault), want)
			wantReceipt(t, a.mustPut(t, "foo", "v", replication.LevelAll), "3/3")
			wantReceipt(t, wantRead(t, a, replication.LevelDefault, "v"), want)
			receipt, err := a.PutIf(t.Context(), "foo", nil, "", replication.LevelDefault, func(replication.Meta) bool { return true })
			if err != nil {
				t.Fatal(err)
			}
			wantReceipt(t, receipt, want)
		})
	}
}

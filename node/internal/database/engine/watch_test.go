package engine

import (
	"testing"
	"time"
)

func TestSweepDoesNotChangeAWatchedKey(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		do := func(run func(*Tx)) {
			n.must(n.Engine.Do(t.Context(), 9, func(tx *Tx) error {
				run(tx)
				return nil
			}))
		}
		n.must(n.set("old", "swept", "reused"))
		time.Sleep(time.Second) // the entries leave the head
		do((*Tx).Flush)
		var swept, reused Watch
		do(func(tx *Tx) {
			swept = tx.Watch("9/swept")
			reused = tx.Watch("9/reused")
		})
		n.must(n.set("new", "reused"))
		do(func(tx *Tx) { tx.Delete("9/reused") })
		n.must(n.Engine.AwaitSweep(t.Context(), 9))
		do(func(tx *Tx) {
			if a, b := tx.HasChanged(swept), tx.HasChanged(reused); a || !b {
				t.Errorf("got changed=%t for the swept key and %t for the reused one, want false and true", a, b)
			}
		})
	})
}

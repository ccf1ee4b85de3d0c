package backups

import (
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
)

func TestRestoresCauseExtraBackupsThatDisplaceNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, nil)
		for _, n := range c.nodes {
			time.Sleep(interval / 5)
			n.Tracker.RecordRestore()
		}
		time.Sleep(interval / 5)
		c.want(t, 4, 0, "[1 2 3 4]")
		time.Sleep(interval * 3 / 5) // the regular schedule has not moved
		c.want(t, 5, 0, "[1 2 3 4 5]")
		time.Sleep(interval)
		c.want(t, 6, 0, "[5 6]")
	})
}

func TestOneBackupFollowsAnImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, nil)
		time.Sleep(interval / 4)
		for range 200 {
			c.newKeys.Add(5)
			time.Sleep(time.Second)
		}
		c.want(t, 1, 0, "[1]")
		time.Sleep(interval / 4)
		c.want(t, 2, 0, "[1 2]")
		c.newKeys.Add(200)
		time.Sleep(interval / 4)
		c.want(t, 2, 0, "[1 2]")
	})
}

func TestEachDifferentSettingGetsOneBackupAndTheHighestLimitApplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, nil, func(n *testNode) { n.Tracker.cfg.Settings.Keep = 5 })
		time.Sleep(interval * 3 / 4)
		// A node may not have seen a backup with its settings before another one followed.
		early := uint64(c.attempts.Load())
		want, ok := map[uint64]string{2: "[1 2 3 4 5]", 3: "[1 2 3 4 5 6]"}[early]
		if !ok {
			t.Fatalf("got %d backups in the first interval", early)
		}
		c.nodes[0].stop()
		time.Sleep(3 * interval)
		c.want(t, early+3, 0, want)
	})
}

func TestNodesWithoutTheRecipientStoreNoPlaintext(t *testing.T) {
	identity, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, nil, func(n *testNode) {
			n.Recipients = backupstore.Recipients{identity.Recipient()}
			n.Tracker.cfg.Settings.Recipients = n.Recipients.Fingerprint()
		})
		time.Sleep(2*interval + interval/2)
		c.want(t, 3, 0, "[2 3]")
		c.nodes[0].stop()
		time.Sleep(interval)
		for _, n := range c.nodes[1:] {
			if got := n.Tracker.Metrics(); got.Scheduled.Succeeded > 0 || got.Failure == nil {
				t.Errorf("a node without the recipient has %+v, want no backups and a failure", got)
			}
		}
	})
}

func TestSafeChoicesAfterAnEncryptedBackup(t *testing.T) {
	plain := client.BackupStatus{Interval: 1, Settings: client.BackupSettings{Destination: "dir"}}
	s := Scheduler{Tracker: newTracker(new(memoryState), "id")}
	s.Tracker.RecordSuccess(time.Now(), client.BackupInfo{Name: "last.backup.age"})
	for peer, want := range map[peerStatus]bool{
		{}:            true,
		{plain, true}: false,
	} {
		s.peers = map[string]peerStatus{"other": peer}
		if got, _ := s.mustAbstain(); got != want {
			t.Errorf("with the member %+v, mustAbstain returns %t", peer, got)
		}
	}
	plain.Settings.Recipients = "another key"
	s.peers = map[string]peerStatus{"other": {plain, true}}
	if got := s.keep(); got != math.MaxInt {
		t.Errorf("%d backups are kept while recipients differ", got)
	}
}

func TestRetentionFailuresReachTheStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, nil)
		time.Sleep(interval / 2)
		if err := os.Truncate(filepath.Join(c.dir, c.nodes[0].Tracker.Status().Last.Name), 1); err != nil {
			t.Fatal(err)
		}
		for _, want := range []bool{true, false} {
			time.Sleep(interval)
			if last := c.nodes[0].Tracker.Status().LastScheduled; last.RetentionFailed != want {
				t.Errorf("got %+v, want RetentionFailed %t", last, want)
			}
		}
	})
}

package backups

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestADestinationRecoversWithoutABackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Scheduler{Tracker: newTracker(new(memoryState), "id"), Destination: filepath.Join(t.TempDir(), "volume")}
		if s.CheckDestination(t.Context()) || s.Tracker.Status().DestinationError == "" {
			t.Fatal("the missing directory is not reported")
		}
		time.AfterFunc(time.Minute, func() {
			if err := os.Mkdir(s.Destination, 0o700); err != nil {
				t.Error(err)
			}
		})
		s.RecheckDestination(t.Context())
		files, err := os.ReadDir(s.Destination)
		if reason := s.Tracker.Status().DestinationError; reason != "" || err != nil || len(files) > 0 {
			t.Errorf("got the reason %q and the files %v, %v; want neither", reason, files, err)
		}
	})
}

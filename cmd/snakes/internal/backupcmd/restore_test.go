package backupcmd

import (
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestWhatARestoreDidIsSaidInWords(t *testing.T) {
	for want, r := range map[string]client.Restored{
		"restored 2 of 7 records: 1 already present, 3 superseded by newer writes, 1 deleted since the backup; use --as-new to overwrite the newer writes": {Keys: 5, Deletions: 2, Written: 2, Present: 1, Newer: 3, Forgotten: 1},
		"would restore 1 of 1 record: 0 already present, 0 superseded by newer writes":                                                                     {Keys: 1, Written: 1, DryRun: true},
		"restored 1 of 3 records as new: 1 unchanged, 1 deletion skipped":                                                                                  {Keys: 2, Deletions: 1, Written: 1, Present: 1, Skipped: 1, AsNew: true},
	} {
		if got := describeRestored(r); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

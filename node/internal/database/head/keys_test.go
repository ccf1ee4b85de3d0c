package head

import (
	"testing"

	"github.com/protocol7/snakes/node/backup"
)

func TestBackupsKnowAllRecordsOfADatabase(t *testing.T) {
	for _, prefix := range Prefixes(9) {
		if got := backup.OwnerOf(prefix + "x"); got != 9 {
			t.Errorf("a backup assigns %s to database %d", prefix, got)
		}
	}
}

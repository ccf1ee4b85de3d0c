package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestUsageCountsTheBlocksOfTheFilesAndSurvivesARestart(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, Config{Dir: dir})
	var records []replication.Record
	for i, size := range []int{0, 10, 3500, 4096, 100_000} {
		v := version.Version{Wall: 1, Origin: 1, Counter: uint64(i + 1)}
		records = append(records, replication.Record{Key: fmt.Sprint("1/k", i), Version: v, Value: make([]byte, size), Ends: int64(i % 2)})
	}
	for _, outcome := range s.Apply(records) {
		if outcome.Err != nil {
			t.Fatal(outcome.Err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	want := Usage{Keys: 5, Expiring: 2}
	for _, r := range records {
		info, err := os.Stat(filepath.Join(dir, keyPath(r.Key)))
		if err != nil {
			t.Fatal(err)
		}
		want.Bytes += (info.Size() + 4095) / 4096 * 4096
	}
	s = mustOpen(t, Config{Dir: dir})
	for _, prefix := range []string{"", "1/", "1/k"} {
		if got := s.Usage(prefix); got != want {
			t.Errorf("usage of %q: got %+v, want %+v", prefix, got, want)
		}
	}
}

//go:build e2e

package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
)

// BenchmarkImport imports small keys from an RDB file into a new cluster, and restores their backup into another
// one. It reports the ratio of the times, and the failed writes of another database during the import.
func BenchmarkImport(b *testing.B) {
	dump := []byte("REDIS0011\xfe\x01")
	for i := range 100_000 {
		dump = fmt.Appendf(dump, "\x00\x07k%06d\x0a%010d", i, i)
	}
	file := filepath.Join(b.TempDir(), "dump.rdb")
	cluster.Must(b, os.WriteFile(file, append(dump, "\xff\x00\x00\x00\x00\x00\x00\x00\x00"...), 0o600))
	run := func(n *cluster.Node, args ...string) time.Duration {
		began := time.Now()
		if out, err := n.Exec(cluster.Binary(b), args...); err != nil {
			b.Errorf("%q: %v\n%s", args, err, out)
		}
		return time.Since(began)
	}
	nodes := cluster.Start(b, 3)
	other := goredis.NewClient(&goredis.Options{Addr: nodes.Node(0).Addr(), DB: 2, MaxRetries: -1, ReadTimeout: 10 * time.Second})
	defer other.Close()
	imported := make(chan time.Duration, 1)
	go func() { imported <- run(nodes.Node(0), "import", file) }()
	failed := 0
	for ; len(imported) == 0; time.Sleep(20 * time.Millisecond) {
		if other.Set(b.Context(), "other", "1", 0).Err() != nil {
			failed++
		}
	}
	backup := filepath.Join(b.TempDir(), "backup")
	run(nodes.Node(0), "backup", backup, "--db", "1")
	for i := range 3 {
		nodes.Node(i).Kill()
	}
	importTime, restoreTime := <-imported, run(cluster.Start(b, 3).Node(0), "restore", backup)
	b.ReportMetric(importTime.Seconds(), "import-s")
	b.ReportMetric(importTime.Seconds()/restoreTime.Seconds(), "import/restore")
	b.ReportMetric(float64(failed), "failed-requests")
}

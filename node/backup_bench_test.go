package node

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
)

// The benchmark measures backup and restore of a node on disk over loopback HTTP, and tar of the
// same files for comparison. Both output files are synced at the end, and each restored batch is
// synced before it is acknowledged. A million keys take a few minutes and 8 GB of disk space:
//
//	go test ./node -run '^$' -bench 'BackupAndRestore' -benchtime 1x -keys 1000000 -timeout 1h
//
// Each sub-benchmark depends on the previous ones.
func BenchmarkBackupAndRestore(b *testing.B) {
	keys, size := *benchKeys, *benchValue
	dir := b.TempDir()
	layRecords(b, dir, keys, size)
	benchCommand(b, "sync", "-f", dir)
	source := benchKeeper(b, dir)
	file, archive := filepath.Join(b.TempDir(), "keys.backup"), filepath.Join(b.TempDir(), "keys.tar")
	name := func(what string) string { return fmt.Sprintf("%s%dKeysOf%dBytes", what, keys, size) }

	b.Run(name("Backup"), func(b *testing.B) {
		for b.Loop() {
			benchBackup(b, source, file)
		}
		reportRate(b, keys, size)
	})
	b.Run(name("Tar"), func(b *testing.B) {
		for b.Loop() {
			benchCommand(b, "tar", "-C", dir, "-cf", archive, "keys")
			benchCommand(b, "sync", archive)
		}
		reportRate(b, keys, size)
	})
	b.Run(name("Verify"), func(b *testing.B) {
		for b.Loop() {
			in := opened(b, file)
			if _, trailer, err := backup.Verify(in); err != nil || trailer.Keys != uint64(keys) {
				b.Fatal(trailer, err)
			}
		}
		reportRate(b, keys, size)
	})
	b.Run(name("Restore"), func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			target := benchKeeper(b, b.TempDir())
			in := opened(b, file)
			b.StartTimer()
			got, err := target.Restore(b.Context(), in, client.RestoreOptions{})
			if err != nil || got.Written != uint64(keys) {
				b.Fatal(got, err)
			}
		}
		reportRate(b, keys, size)
	})
	b.Run(name("Untar"), func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			to := b.TempDir()
			b.StartTimer()
			benchCommand(b, "tar", "-C", to, "-xf", archive)
			benchCommand(b, "sync", "-f", to)
		}
		reportRate(b, keys, size)
	})
}

// benchKeeper returns a client for a single-node cluster that stores its data in dir.
func benchKeeper(b *testing.B, dir string) *client.Client {
	b.Helper()
	store, err := disk.Open(disk.Config{Dir: dir})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = store.Close() }) // the data is discarded
	address := benchServe(b, benchAPI(b, store), new(atomic.Int64))
	api, err := client.New(client.Config{Servers: []string{address}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(api.Close)
	return api
}

// benchBackup saves a backup as the command does.
func benchBackup(b *testing.B, from *client.Client, path string) {
	b.Helper()
	body, _, err := from.Backup(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	defer body.Close()
	file, err := os.Create(path)
	if err != nil {
		b.Fatal(err)
	}
	_, _, err = backup.Verify(io.TeeReader(body, file))
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		b.Fatal(err)
	}
}

func opened(b *testing.B, path string) *os.File {
	b.Helper()
	file, err := os.Open(path)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = file.Close() }) // it was read only
	return file
}

package disk

import (
	"archive/zip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/replication"
)

// expiring returns a record that expires.
func expiring(key string, n int) replication.Record {
	r := put(key, n, "short")
	r.Ends = 1_798_761_600_000
	return r
}

// unpack returns a new directory with the content of an archive in testdata.
func unpack(t *testing.T, archive string) string {
	t.Helper()
	data, err := zip.OpenReader(filepath.Join("testdata", archive))
	if err != nil {
		t.Fatal(err)
	}
	defer data.Close()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, data))
	return dir
}

// The format 1 preview wrote format1.zip. Some of its records are in files and a snapshot, and some
// only in the journal, because the process was killed.
func TestDataOfEachFormatOpens(t *testing.T) {
	lasting := []replication.Record{put("filed", 1, "some value"), put("journaled", 5, "in the journal")}
	for archive, want := range map[string][]replication.Record{
		"format1.zip":      lasting,
		"format2.zip":      append(lasting, expiring("filedShort", 3), expiring("journaledShort", 6)),
		"format2-keys.zip": append(lasting, put("user/Ann@example.com", 3, "in a file"), put("J%C3%B6rg", 6, "in the journal, too")),
	} {
		dir := unpack(t, archive)
		for n := range 2 { // first from the journal, then after a checkpoint
			s := mustOpen(t, Config{Dir: dir})
			for _, r := range want {
				if got, err := s.Get(r.Key); err != nil || !cmp.Equal(got, r) {
					t.Errorf("%s: got %v, %v, want %v", archive, got, err, r)
				}
			}
			if s.Len() != len(want) || s.TombstoneCount() != 1 {
				t.Errorf("%s: got %d keys and %d tombstones, want %d and 1", archive, s.Len(), s.TombstoneCount(), len(want))
			}
			more := put(fmt.Sprint("new", n), 7+n, "value")
			apply(t, s, more)
			want = append(want[:len(want):len(want)], more)
			must(t, s.Close())
			if got, err := os.ReadFile(filepath.Join(dir, formatFile)); err != nil || string(got) != currentFormat+"\n" {
				t.Errorf("%s: format is %q, %v, want one that preview 1 refuses", archive, got, err)
			}
		}
	}
}

// The test removes the snapshots, which would supply the keys.
func TestKeysOfAllCharactersAreFoundInTheirFiles(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, Config{Dir: dir})
	var want []replication.Record
	for i, key := range []string{
		"my-key", "My-key", "user:1", "user/1", "user/1/name", "a.", "a", ".a", "con.txt", "50%25", "%FF", "-/own", "-a", strings.Repeat("a/", 127) + "b", strings.Repeat("a/", 127) + "c",
	} {
		want = append(want, put(key, i+1, "value of "+key))
	}
	apply(t, s, want...)
	checkpointAll(t, s)
	must(t, s.Close())
	for _, name := range snapshotFileNames {
		must(t, os.RemoveAll(filepath.Join(dir, name)))
	}
	s = mustOpen(t, Config{Dir: dir})
	if !s.scannedFiles {
		t.Error("the files were not read")
	}
	for _, r := range want {
		if got, err := s.Get(r.Key); err != nil || !cmp.Equal(got, r) {
			t.Errorf("%s: got %v, %v", r.Key, got, err)
		}
	}
}

// The preview must reject the directory even after a power cut, and even if the disk was full.
func TestOpenUpgradesThePreviewFormatDurably(t *testing.T) {
	for seed := range uint64(20) {
		files, s := openTiny(t)
		must(t, s.Close())
		files = files.cut(seed)
		node, _, _ := files.find(formatFile)
		node.data = []byte(Format + "\n")
		node.synced, node.shared = node.data, true
		files.on = failsWith(syscall.ENOSPC, func(s step) bool { return s.op == "create" })
		mustOpen(t, tiny(files))
		if got, err := files.cut(seed).ReadFile(formatFile); err != nil || string(got) != currentFormat+"\n" {
			t.Fatalf("seed %d: got %q, %v", seed, got, err)
		}
	}
}

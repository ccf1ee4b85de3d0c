package backup_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

func writeBackOf(key string, isDeleted bool) replication.Record {
	v := version.Version{Timestamp: version.WriteBackAt(5, version.ByClient), Origin: 1, Counter: 1}
	return replication.Record{Key: key, Version: v, Deleted: isDeleted}
}

// buildBackup returns a backup of the records. Those without a version are unreadable.
func buildBackup(t *testing.T, databases []backup.AtomicDatabase, records ...replication.Record) io.Reader {
	t.Helper()
	var file bytes.Buffer
	w, err := backup.NewAtomicWriter(&file, backup.Header{}, new(seen.Set), databases)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range records { // Close returns any error
		if r.Version.IsZero() {
			_ = w.WriteUnreadable(r.Key)
		} else {
			_ = w.Write(r)
		}
	}
	if _, err := w.Close(new(seen.Set)); err != nil {
		t.Fatal(err)
	}
	return &file
}

func TestAnIncompleteBackupNamesItsGapsAndSuspectDatabases(t *testing.T) {
	build := func() io.Reader {
		return buildBackup(t, []backup.AtomicDatabase{{Number: 7}, {Number: 8, Suspect: true}, {Number: 9}},
			replication.Record{Key: "-/page/9/tree.0"}, writeBackOf("9/a", false), replication.Record{Key: "plain"})
	}
	_, trailer, err := backup.Verify(build())
	if !errors.Is(err, backup.ErrIncomplete) || trailer.Keys != 1 || trailer.Unreadable != 2 {
		t.Errorf("got %+v, %v; want one key and two unreadable records", trailer, err)
	}
	r, err := backup.NewReader(build())
	for err == nil {
		_, err = r.Next()
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	if got := r.Unreadable(); !slices.Equal(got, []string{"-/page/9/tree.0", "plain"}) {
		t.Errorf("got the unreadable keys %q", got)
	}
	if got := r.SuspectDatabases(); !slices.Equal(got, []int{8, 9}) {
		t.Errorf("got the suspect databases %v, want 8 and 9", got)
	}
}

func TestVerifyRejectsOnlyWhatARestoreRejects(t *testing.T) {
	if _, _, err := backup.Verify(buildBackup(t, nil, writeBackOf("-/db/9", true), writeBackOf("9/a", true))); err != nil {
		t.Errorf("got %v for the tombstones of a dropped database", err)
	}
	if _, _, err := backup.Verify(buildBackup(t, nil, writeBackOf("9/a", false))); !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("got %v for a value without its atomic database", err)
	}
}

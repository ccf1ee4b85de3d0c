package backupstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// backupOf returns a backup of our cluster with the given sorted keys. The databases 0 to 2 exist.
func backupOf(t *testing.T, keys ...string) []byte {
	var file bytes.Buffer
	w, err := backup.NewAtomicWriter(&file, backup.Header{
		Cluster: "snakes", ClusterID: "id1", Time: someTime, Snapshot: backup.Snapshot{Taken: true, Keys: uint64(len(keys))},
	}, new(seen.Set), []backup.AtomicDatabase{{Number: 0}, {Number: 1}, {Number: 2}})
	must(t, err)
	for i, key := range keys {
		v := version.Version{Wall: 1, Origin: 1, Counter: uint64(i + 1)}
		must(t, w.Write(replication.Record{Key: key, Version: v, Value: []byte("value")}))
	}
	_, err = w.Close(new(seen.Set))
	must(t, err)
	return file.Bytes()
}

func saveKeys(t *testing.T, store Store, sequence uint64, keys ...string) Name {
	saved, err := Save(t.Context(), store, bytes.NewReader(backupOf(t, keys...)), SaveOptions{Sequence: sequence})
	must(t, err)
	name, _ := ParseName(saved.File)
	return name
}

func wantCatalog(t *testing.T, store Store, want ...string) {
	t.Helper()
	entries, err := Catalog(t.Context(), store)
	must(t, err)
	var got []string
	for _, e := range entries {
		got = append(got, fmt.Sprint(e.Sequence, " ", e.State))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the backups %q, want %q", got, want)
	}
}

func TestRetentionKeepsTheLastBackupOfAFlushedDatabase(t *testing.T) {
	store := directoryWith(t)
	saveKeys(t, store, 1, "1/a", "2/a", "2/b")
	saveKeys(t, store, 2, "1/a", "2/a", "2/b")
	saveKeys(t, store, 3, "2/a", "2/b", "2/c")
	_, err := Prune(t.Context(), store, saveKeys(t, store, 4, "2/a", "2/b", "2/c"), 1)
	must(t, err)
	wantCatalog(t, store, "4 complete", "2 complete")
}

func TestRetentionCountsAllPlainKeysAsOneGroup(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string
		isProtected   bool
	}{
		"a number is emptied":       {"100/a 101/a", "101/a 102/a", false},
		"plain keys hide a flush":   {"0/a 100/a", "100/a 101/a", true},
		"a database hides a delete": {"0/a 100/a b", "0/a 0/b 0/c", true},
	} {
		store := directoryWith(t)
		saveKeys(t, store, 1, strings.Fields(c.before)...)
		protected, err := Prune(t.Context(), store, saveKeys(t, store, 2, strings.Fields(c.after)...), 1)
		if err != nil || (len(protected) > 0) != c.isProtected {
			t.Errorf("%s: got the protected backups %v, %v", name, protected, err)
		}
	}
}

func TestRetentionKeepsWhatAManifestWithoutPlainKeysProtects(t *testing.T) {
	entries := asComplete([]Name{{Sequence: 2, Keys: 5}, {Sequence: 1, Keys: 5}})
	entries[0].Manifest.PlainKeys = new(uint64(5))
	entries[1].Manifest.Databases = map[int]uint64{100: 5}
	if expired, protected := selectExpired(entries, 1); len(expired) != 0 || len(protected) != 1 {
		t.Errorf("got the expired backups %v, and the protected ones %v", expired, protected)
	}
}

func TestOnlyCompleteBackupsDisplaceOlderOnes(t *testing.T) {
	store := directoryWith(t)
	saveKeys(t, store, 1, "a")
	truncated := saveKeys(t, store, 2, "a").String()
	must(t, os.Truncate(store.Location(truncated), 100))
	must(t, os.Truncate(store.Location(manifestName(saveKeys(t, store, 3, "a").String())), 5))
	fourth := saveKeys(t, store, 4, "a")
	if _, err := Prune(t.Context(), store, fourth, 2); err == nil || !strings.Contains(err.Error(), truncated) {
		t.Errorf("got %v, want an error that names the truncated backup", err)
	}
	wantCatalog(t, store, "4 complete", "3 unchecked", "2 truncated", "1 complete")
	fifth := saveKeys(t, store, 5, "a")
	_, err := Prune(t.Context(), store, fifth, 2)
	must(t, err)
	wantFiles(t, store, fourth.String(), manifestName(fourth.String()), fifth.String(), manifestName(fifth.String()))
}

// truncating is a store that loses the end of each backup, and may reject removals.
type truncating struct {
	Store
	isLocked bool
}

func (s truncating) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	if _, ok := ParseName(name); ok {
		if err := os.Truncate(s.Location(name), 100); err != nil {
			return nil, 0, err
		}
	}
	return s.Store.Open(ctx, name)
}

func (s truncating) remove(ctx context.Context, name string) error {
	if s.isLocked {
		return os.ErrPermission
	}
	return s.Store.remove(ctx, name)
}

func TestTheStoredBackupIsReadBack(t *testing.T) {
	for isLocked, want := range map[bool][]string{false: nil, true: {"0 truncated"}} {
		store := directoryWith(t)
		_, err := Save(t.Context(), truncating{store, isLocked}, bytes.NewReader(backupOf(t, "a")), SaveOptions{})
		if err == nil {
			t.Error("a truncated backup was reported as saved")
		}
		wantCatalog(t, store, want...)
	}
}

func TestSaveOfABackupFromAnEarlierRelease(t *testing.T) {
	data, err := os.ReadFile("../backup/testdata/format2.backup")
	must(t, err)
	store := directoryWith(t)
	if _, err := Save(t.Context(), store, bytes.NewReader(data[:len(data)-1]), SaveOptions{}); err == nil {
		t.Error("a truncated source was accepted")
	}
	wantFiles(t, store)
	saved, err := Save(t.Context(), store, bytes.NewReader(data), SaveOptions{})
	if err != nil || strings.Contains(saved.File, "keys") {
		t.Errorf("got %s, %v, want a name without a number of keys", saved.File, err)
	}
	wantCatalog(t, store, "0 complete")
}

func TestCatalogTrustsSequenceNumbersOverClocks(t *testing.T) {
	wantCatalog(t, directoryWith(t,
		Name{Owner: ours, Sequence: 1, Time: someTime.Add(time.Hour)}.String(),
		Name{Owner: ours, Sequence: 2, Time: someTime}.String(),
		Name{Owner: ours, Time: someTime.Add(2 * time.Hour)}.String(),
	), "0 unchecked", "2 unchecked", "1 unchecked")
}

func TestKeysAndArmorAsEditorsSaveThem(t *testing.T) {
	identity, err := age.GenerateHybridIdentity()
	must(t, err)
	var file strings.Builder
	armored := armor.NewWriter(&file)
	w, err := age.Encrypt(armored, identity.Recipient())
	must(t, err)
	_, err = w.Write(backupOf(t, "a"))
	must(t, errors.Join(err, w.Close(), armored.Close()))
	key := "# created: today\n" + identity.String() + "\n"
	asOnWindows := func(text string) string { return byteOrderMark + strings.ReplaceAll(text, "\n", "\r\n") }
	for _, text := range []string{key + " \n", strings.ReplaceAll(key, "\n", " \n"), asOnWindows(key), inUTF16(key)} {
		identities, err := parseIdentities([]byte(text))
		must(t, err)
		for _, text := range []string{file.String(), asOnWindows("\n" + file.String())} {
			plaintext, _, err := identities.Decrypt(strings.NewReader(text))
			must(t, err)
			_, _, err = backup.Verify(plaintext)
			must(t, err)
		}
	}
	for _, text := range []string{key + inUTF16(key), inUTF16(key) + key} {
		if _, err := parseIdentities([]byte(text)); err == nil || !strings.Contains(err.Error(), "mixes encodings") {
			t.Errorf("identities in two encodings: got %v, want the cause", err)
		}
	}
	_, _, err = Identities{identity}.Decrypt(strings.NewReader(inUTF16(file.String())))
	if err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("a backup in UTF-16: got %v, want the cause", err)
	}
}

// inUTF16 encodes ASCII text as little-endian UTF-16 with a byte-order mark.
func inUTF16(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
}

func FuzzIdentities(f *testing.F) {
	f.Add([]byte("# comment\nAGE-SECRET-KEY-1HUNTER2\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		identities, err := parseIdentities(text)
		if (err == nil) != (len(identities) > 0) || err != nil && strings.Contains(err.Error(), "HUNTER2") {
			t.Errorf("got %d identities and %v", len(identities), err)
		}
	})
}

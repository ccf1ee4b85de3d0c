package backupstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/bits"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"pgregory.net/rapid"
)

var (
	ours     = OwnerOf("snakes", "id1")
	someTime = time.Date(2026, 1, 31, 2, 0, 0, 0, time.UTC)
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func directoryWith(t *testing.T, files ...string) directory {
	dir := t.TempDir()
	for _, file := range files {
		must(t, os.WriteFile(filepath.Join(dir, file), nil, 0o600))
	}
	return directory(dir)
}

// putComplete stores a file with a matching manifest.
func putComplete(t *testing.T, store Store, name Name) {
	must(t, os.WriteFile(store.Location(name.String()), []byte("x"), 0o600))
	must(t, saveManifest(t.Context(), store, name.String(), Manifest{Size: 1}))
}

func asComplete(names []Name) (entries []Entry) {
	for _, name := range names {
		entries = append(entries, Entry{Name: name, State: Complete})
	}
	return entries
}

func wantFiles(t *testing.T, store Store, want ...string) {
	t.Helper()
	files, err := store.List(t.Context(), "")
	must(t, err)
	got := slices.Sorted(maps.Keys(files))
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("got files %q, want %q", got, want)
	}
}

func TestPruneRemovesOnlyOldScheduledBackupsOfItsCluster(t *testing.T) {
	// The clock runs backwards, so only the sequence number gives the right order.
	own := func(sequence uint64) Name {
		return Name{Owner: ours, Sequence: sequence, Time: someTime.Add(-time.Duration(sequence) * time.Hour), Keys: 5}
	}
	kept := []string{
		own(3).String(), own(4).String(), manifestName(own(3).String()), manifestName(own(4).String()),
		manifestName(own(5).String()), own(1).String() + ".json",
		Name{Owner: ours, Time: someTime, Keys: 5}.String(),
		Name{Owner: OwnerOf("snakes", "id2"), Sequence: 1, Time: someTime}.String(),
		Name{Owner: OwnerOf(string(ours), "id1"), Sequence: 1, Time: someTime}.String(),
		own(1).String() + ".copy", "notes.txt",
		own(5).Stem() + "-AAAAAAAAAAAA.partial",
		string(OwnerOf("snakes", "id2")) + "-000001-AAAAAAAAAAAA.partial",
	}
	removed := []string{own(1).String(), own(2).String() + ".age", own(4).Stem() + "-AAAAAAAAAAAA.partial"}
	store := directoryWith(t, slices.Concat(kept, removed)...)
	putComplete(t, store, own(3))
	putComplete(t, store, own(4))
	_, err := Prune(t.Context(), store, own(4), 2)
	must(t, err)
	wantFiles(t, store, kept...)
	if next, err := NextSequence(t.Context(), store, ours); err != nil || next != 5 {
		t.Errorf("next sequence number: got %d, %v, want 5", next, err)
	}
}

func TestBackupFromBeforeAFlushIsKept(t *testing.T) {
	store := directoryWith(t)
	for i, keys := range []uint64{900, 1000, 0, 0, 3, 40, 0, 0} {
		name := Name{Owner: ours, Sequence: uint64(i + 1), Time: someTime, Keys: keys}
		putComplete(t, store, name)
		_, err := Prune(t.Context(), store, name, 1)
		must(t, err)
	}
	wantCatalog(t, store, "8 complete", "6 complete", "2 complete")
}

// keysAfterRetention publishes backups with the given numbers of keys in turn, and returns the
// numbers of those that remain, oldest first.
func keysAfterRetention(keep int, published ...uint64) (remaining []uint64) {
	var stored []Name // newest first
	for i, keys := range published {
		stored = slices.Insert(stored, 0, Name{Sequence: uint64(i + 1), Keys: keys})
		expired, _ := selectExpired(asComplete(stored), keep)
		stored = slices.DeleteFunc(stored, func(n Name) bool { return slices.Contains(expired, n) })
	}
	for _, name := range slices.Backward(stored) {
		remaining = append(remaining, name.Keys)
	}
	return remaining
}

func TestRetentionOfTwoBackups(t *testing.T) {
	for name, c := range map[string]struct{ published, want []uint64 }{
		"growth":                  {[]uint64{0, 10, 100, 1000}, []uint64{100, 1000}},
		"fluctuation":             {[]uint64{1000, 700, 900, 600, 800}, []uint64{600, 800}},
		"a backup during a flush": {[]uint64{11, 11, 10, 1, 1, 1}, []uint64{11, 10, 1, 1}},
		"a loss in steps":         {[]uint64{1000, 200, 40, 8, 8, 8}, []uint64{1000, 200, 40, 8, 8}},
		"a slow loss":             {[]uint64{70, 65, 60, 55, 50, 45, 40}, []uint64{65, 45, 40}},
		"a restore":               {[]uint64{1000, 900, 0, 0, 0, 1000, 990}, []uint64{1000, 990}},
	} {
		if got := keysAfterRetention(2, c.published...); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// The loss may overlap with all kept backups but one.
func TestTheLastBackupBeforeALossIsKept(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		keep := rapid.IntRange(1, 7).Draw(t, "keep")
		good := rapid.Uint64Range(1, 5000).Draw(t, "good")
		published := slices.Concat(
			rapid.SliceOf(rapid.Uint64Max(10_000)).Draw(t, "before"),
			[]uint64{good},
			rapid.SliceOfN(rapid.Uint64Max(good-1), 0, keep-1).Draw(t, "during"),
			rapid.SliceOf(rapid.Uint64Max((good-1)/2)).Draw(t, "after"),
		)
		if got := keysAfterRetention(keep, published...); !slices.Contains(got, good) {
			t.Fatalf("got %v", got)
		}
	})
}

func TestAGradualLossLeavesFewButLargeBackups(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		keep := rapid.IntRange(1, 7).Draw(t, "keep")
		published := []uint64{rapid.Uint64Range(1, 1<<20).Draw(t, "keys")}
		for _, percent := range rapid.SliceOfN(rapid.Uint64Range(60, 105), 30, 200).Draw(t, "changes") {
			published = append(published, published[len(published)-1]*percent/100)
		}
		most := slices.Max(published)
		got := keysAfterRetention(keep, published...)
		if slices.Max(got) <= most/2 || len(got) > keep*(bits.Len64(most)+1) {
			t.Fatalf("got %v after a backup with %d keys", got, most)
		}
	})
}

// A paused node acts on a listing from any earlier point in time.
func TestRetentionIsSafeWithOutdatedListings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		keep := rapid.IntRange(1, 3).Draw(t, "keep")
		var all, stored []Name // newest first
		var pending [][]Name
		for i, keys := range rapid.SliceOf(rapid.SampledFrom([]uint64{0, 0, 1, 9, 20, 30, 50, 1000})).Draw(t, "keys") {
			name := Name{Sequence: uint64(i + 1), Keys: keys}
			all = slices.Insert(all, 0, name)
			stored = slices.Insert(stored, 0, name)
			expired, _ := selectExpired(asComplete(stored), keep)
			pending = append(pending, expired)
			applied := pending[rapid.IntRange(0, i).Draw(t, "listing")]
			stored = slices.DeleteFunc(stored, func(n Name) bool { return slices.Contains(applied, n) })
			if n := min(keep, len(all)); len(stored) < n || !slices.Equal(stored[:n], all[:n]) {
				t.Fatalf("one of the newest %d backups was removed: %v", keep, stored)
			}
			for _, old := range all {
				replaces := func(n Name) bool { return n.Sequence >= old.Sequence && 2*n.Keys > old.Keys }
				if old.Keys > 0 && !slices.ContainsFunc(stored, replaces) {
					t.Fatalf("no backup replaces %v: %v", old, stored)
				}
			}
		}
	})
}

func TestEncryption(t *testing.T) {
	identity, err := age.GenerateHybridIdentity()
	must(t, err)
	other, err := age.GenerateHybridIdentity()
	must(t, err)
	recipients, err := ParseRecipients([]string{identity.Recipient().String()})
	must(t, err)
	var file bytes.Buffer
	w, err := recipients.Encrypt(&file)
	must(t, err)
	_, err = io.WriteString(w, "a session")
	must(t, errors.Join(err, w.Close()))
	decrypt := func(data []byte, identities ...age.Identity) (string, error) {
		r, _, err := Identities(identities).Decrypt(bytes.NewReader(data))
		if err != nil {
			return "", err
		}
		text, err := io.ReadAll(r)
		return string(text), err
	}
	if got, err := decrypt(file.Bytes(), identity); err != nil || got != "a session" {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := decrypt(file.Bytes()); !errors.Is(err, ErrEncrypted) {
		t.Errorf("without an identity: got %v", err)
	}
	if _, err := decrypt(file.Bytes(), other); err == nil {
		t.Error("another identity decrypted the file")
	}
	if _, err := decrypt(file.Bytes()[:file.Len()-1], identity); err == nil {
		t.Error("a truncated file was accepted")
	}
	if _, err := ParseRecipients([]string{identity.String()}); err == nil || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("a private key as recipient: got %v, want an error without the key", err)
	}
}

func TestInvalidURLsAreRejectedWithoutQuotingThem(t *testing.T) {
	for _, url := range []string{
		"s3://id:hunter2@bucket/a", "s3://bucket/a?secret=hunter2", "s3://bucket?endpoint=http://id:hunter2@localhost",
		"s3://localhost:9000/hunter2", "s3://", "gs://bucket/hunter2", "s3://bucket?endpoint=localhost",
	} {
		if err := Validate(url); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", url, err)
		}
	}
}

// isolateCredentials hides the machine's AWS settings, and returns a path for the credentials file.
func isolateCredentials(t *testing.T) string {
	for _, setting := range os.Environ() {
		if name, _, _ := strings.Cut(setting, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	file := filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_CONFIG_FILE", file+".config")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	return file
}

func TestS3UploadNeedsCredentialsAndConstantMemory(t *testing.T) {
	var received atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=from-file/") {
			t.Errorf("%s %s is not signed with the configured key", r.Method, r.URL)
		}
		n, _ := io.Copy(io.Discard, r.Body)
		received.Add(n)
		if r.URL.Query().Has("uploads") {
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		}
	}))
	defer server.Close()
	destination := "s3://bucket/prefix?region=test&endpoint=" + server.URL
	file := isolateCredentials(t)
	if _, err := Open(t.Context(), destination, Options{}); err == nil || !strings.Contains(err.Error(), "no S3 credentials") {
		t.Fatalf("without credentials: got %v", err)
	}
	must(t, os.WriteFile(file, []byte("[default]\naws_access_key_id = from-file\naws_secret_access_key = x\n"), 0o600))
	store, err := Open(t.Context(), destination, Options{})
	must(t, err)
	defer store.Close()
	upload, err := newUpload(t.Context(), store, "name", nil)
	must(t, err)
	defer upload.file.abort()
	chunk := make([]byte, 1<<20)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 4*partSize/len(chunk) + 1 {
		_, err := upload.Write(chunk)
		must(t, err)
	}
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; received.Load() != 4*partSize || allocated > partSize {
		t.Errorf("sent %d bytes and allocated %d, want four parts without another buffer", received.Load(), allocated)
	}
}

func TestPublicLibrariesDoNotDependOnTheS3Client(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "../../node/client", "../../node/backup").Output()
	must(t, err)
	if bytes.Contains(out, []byte("minio")) || bytes.Contains(out, []byte("filippo.io/age")) {
		t.Errorf("the dependencies are:\n%s", out)
	}
}

func FuzzNamesAndURLs(f *testing.F) {
	f.Add("shop-1", uint64(42))
	f.Add("../x", uint64(0))
	f.Add("s3://bucket/a%20b?region=eu", uint64(1_000_000))
	f.Fuzz(func(t *testing.T, text string, number uint64) {
		number %= 1e18
		name := Name{Owner: OwnerOf(text, text), Sequence: number, Time: someTime, Keys: number}
		if got, ok := ParseName(name.String()); !ok || got != name || strings.ContainsAny(name.String(), `/\`) {
			t.Errorf("%s was parsed as %+v, %v", name, got, ok)
		}
		if location, err := parseS3URL(text); err == nil {
			printed := (&bucket{s3Location: location}).Location("")
			if again, err := parseS3URL(printed); err != nil || again != location {
				t.Errorf("%q is printed as %q, which is parsed as %+v, %v", text, printed, again, err)
			}
		}
	})
}

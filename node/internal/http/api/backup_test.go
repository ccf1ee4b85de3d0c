package api

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// alone is the membership of a single-node cluster.
type alone struct{}

func (m alone) View() *replication.View {
	return replication.NewView(replication.View{
		Self: idA, Cluster: "c1", Rosters: [][]string{{idA}},
		Members: []replication.Member{{ID: idA, Name: "node-a", Live: true, Synced: true}},
	}, nil)
}

func (alone) Failed(string, time.Time, error) {}
func (alone) Responded(string)                {}
func (alone) Enroll(string) error             { return nil }
func (alone) SetSynced(bool)                  {}

// newCoordinator returns the coordinator of a single-node cluster that keeps its records in store.
func newCoordinator(t testing.TB, store replication.Store) *replication.Node {
	t.Helper()
	c, err := replication.New(replication.Config{
		Store: store, State: noState{}, Members: alone{}, Peers: struct{ replication.Peers }{}, Clock: version.NewClock(nil, version.Timestamp{}), Origin: 0xa,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// keeping starts a node that keeps its records in store.
func keeping(t *testing.T, store replication.Store, change func(*testConfig)) *webtest.Node {
	t.Helper()
	config, _ := fakes()
	config.Coordinator = newCoordinator(t, store)
	if change != nil {
		change(&config)
	}
	return start(t, config)
}

// stored is a store with these records.
func stored(t *testing.T, records ...replication.Record) *storetest.Memory {
	t.Helper()
	store := new(storetest.Memory)
	for _, outcome := range store.Apply(records) {
		if outcome.Err != nil {
			t.Fatal(outcome.Err)
		}
	}
	return store
}

// someRecords returns n values and one tombstone.
func someRecords(n int) (records []replication.Record) {
	for i := range n {
		records = append(records, replication.Record{
			Key: fmt.Sprintf("key%05d", i), Version: someVersion(uint64(2*i + 2)), ContentType: "a/b", Value: fmt.Appendf(nil, "value %d", i),
		})
	}
	return append(records, replication.Record{Key: "zoo", Version: someVersion(1), Deleted: true})
}

func TestBackupIsWholeAndRestoresElsewhere(t *testing.T) {
	const n = 2500 // several batches
	store := stored(t, someRecords(n)...)
	source := keeping(t, store, nil)
	got := source.Request("GET", "/-/backup", "")
	if got.StatusCode != 200 || got.Header.Get("Content-Type") != backup.ContentType || got.Header.Get("Snakes-Acks") != "1/1" {
		t.Fatalf("got %d, %v", got.StatusCode, got.Header)
	}
	if name := got.Header.Get("Content-Disposition"); !strings.HasPrefix(name, `attachment; filename="snakes-20`) {
		t.Errorf("Content-Disposition: got %s", name)
	}
	header, trailer, err := backup.Verify(strings.NewReader(got.Text))
	if err != nil {
		t.Fatal(err)
	}
	if header.Cluster != "snakes" || header.ClusterID != "c1" || header.Node != "node-a" || header.NodeID != idA || time.Since(header.Time) > time.Minute {
		t.Errorf("header: got %+v", header)
	}
	if trailer.Keys != n || trailer.Deletions != 1 || trailer.Digest != fmt.Sprintf("%016x", store.Digest()) {
		t.Errorf("trailer: got %+v, want %d keys and digest %016x", trailer, n, store.Digest())
	}
	if head := source.Request("HEAD", "/-/backup", ""); head.StatusCode != 200 || head.Text != "" || head.Header.Get("Content-Type") != backup.ContentType {
		t.Errorf("HEAD: got %d, %v", head.StatusCode, head.Header)
	}

	other := new(storetest.Memory)
	target := keeping(t, other, nil)
	counts := func(written, present int, dry bool) string {
		return fmt.Sprintf(`"keys":%d,"deletions":1,"bytes":%d,"written":%d,"present":%d,"newer":0,"forgotten":0,"skipped":0,"dry_run":%t,"as_new":false}`,
			n, trailer.Bytes, written, present, dry)
	}
	for _, step := range []struct {
		query, want string
		keys        int
	}{
		{"?dry-run=1", counts(n+1, 0, true), 0},
		{"", counts(n+1, 0, false), n},
		{"", counts(0, n+1, false), n},
	} {
		a := target.Request("POST", "/-/restore"+step.query, got.Text)
		if a.StatusCode != 200 || !strings.HasPrefix(a.Text, `{"cluster":"snakes","node":"node-a","time":"20`) || !strings.HasSuffix(a.Text, step.want+"\n") {
			t.Errorf("restore %s: got %d %s, want %s", step.query, a.StatusCode, a.Text, step.want)
		}
		if other.Len() != step.keys {
			t.Errorf("restore %s: got %d keys, want %d", step.query, other.Len(), step.keys)
		}
	}
	if other.Digest() != store.Digest() || !other.Seen().Equal(store.Seen()) {
		t.Error("the other node has another digest, or has seen something else")
	}
}

func TestBackupThatCannotGoOnIsCut(t *testing.T) {
	store := stored(t, someRecords(3000)...)
	store.Damage("key02000")
	config, _ := fakes()
	config.Coordinator = newCoordinator(t, store)
	n := start(t, config)
	resp, err := n.Client.Get("http://" + n.Address + "/-/backup")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil {
		t.Error("the answer ends as if it were whole")
	}
	if _, _, err := backup.Verify(bytes.NewReader(text)); !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("what came: got %v, want ErrDamaged", err)
	}
}

// A client that does not read must not use memory, and is disconnected.
func TestReaderOfABackupThatTakesNothingIsCutOff(t *testing.T) {
	var large []replication.Record
	value := bytes.Repeat([]byte("x"), 1<<20)
	for i := range 64 { // more than the kernel buffers
		large = append(large, replication.Record{Key: fmt.Sprint("key", i), Version: someVersion(uint64(i + 1)), Value: value})
	}
	lines, log := webtest.Log(hclog.Debug)
	n := keeping(t, stored(t, large...), func(c *testConfig) { c.Stall, c.Log = 200*time.Millisecond, log })
	n.Dial().Send("GET /-/backup HTTP/1.1\r\nHost: x\r\n\r\n")
	await(t, "end of the backup", func() bool {
		return slices.ContainsFunc(lines.Take(t), func(line map[string]any) bool {
			if line["@level"] == "error" {
				t.Errorf("a slow client is no error of the node: %v", line)
			}
			return line["path"] == "/-/backup"
		})
	})
}

func TestRestoreRefusesWhatIsNoWholeBackup(t *testing.T) {
	whole := keeping(t, stored(t, someRecords(2500)...), nil).Request("GET", "/-/backup", "").Text
	flipped := []byte(whole)
	flipped[len(flipped)/2] ^= 1
	for name, row := range map[string]struct {
		body, says string
		some       bool // some records are written
	}{
		"nothing":        {"", "Nothing was written.", false},
		"something else": {"key=value&other=value", "Nothing was written.", false},
		"cut early":      {whole[:300], "Nothing was written.", false},
		"cut":            {whole[:len(whole)-1], "nothing needs to be undone", true},
		"flipped":        {string(flipped), "Before the error, 1000 records were written", true},
		"later format":   {"snakes-backup 5" + whole[15:], "use a later release of snakes to read it", false},
	} {
		store := new(storetest.Memory)
		a := keeping(t, store, nil).Request("POST", "/-/restore", row.body)
		if a.StatusCode != 400 || a.Code(t) != "bad-backup" || !strings.Contains(a.Text, row.says) {
			t.Errorf("%s: got %d %s, want 400 bad-backup and %q", name, a.StatusCode, a.Text, row.says)
		}
		if got := store.Len() > 0; got != row.some {
			t.Errorf("%s: something is written: %t, want %t", name, got, row.some)
		}
		// An incomplete restore must not mark its writes as seen, so that a retry restores
		// everything.
		if row.some && store.Seen().Equal(stored(t, someRecords(2500)...).Seen()) {
			t.Errorf("%s: all counts as seen", name)
		}
	}
}

func TestBackupAndRestoreRefuseWhatMakesNoSense(t *testing.T) {
	config, coordinator := fakes()
	missed := &replication.QuorumError{
		Op: "backup", Need: 2, Alive: 1, Known: 3, Acks: 1, Receipt: replication.Receipt{Acks: 1, N: 3, Missing: []string{"node-b", "node-c"}},
	}
	coordinator.backup = func() (*replication.Backup, replication.Receipt, error) { return nil, missed.Receipt, missed }
	coordinator.restore = func(replication.RestoreOptions) (*replication.Restore, error) {
		return nil, fmt.Errorf("restore: %w", replication.ErrDiskFull)
	}
	n := start(t, config)
	for _, what := range []string{"GET /-/backup?x=1", "POST /-/restore?dry-run=yes", "POST /-/restore?asnew=1", "POST /-/restore?as-new="} {
		method, path, _ := strings.Cut(what, " ")
		if a := n.Request(method, path, ""); a.StatusCode != 400 || a.Code(t) != "bad-parameter" {
			t.Errorf("%s: got %d %s", what, a.StatusCode, a.Text)
		}
	}
	a := n.Request("GET", "/-/backup", "")
	if a.StatusCode != 503 || a.Code(t) != "quorum" || a.Header.Get("Snakes-Acks") != "1/3; missing=node-b,node-c" || strings.Contains(a.Text, "?r=") {
		t.Errorf("without a majority: got %d %v %s, and a backup has no level to ask for less with", a.StatusCode, a.Header, a.Text)
	}
	coordinator.backup = func() (*replication.Backup, replication.Receipt, error) {
		return nil, replication.Receipt{Acks: 3, N: 3}, replication.ErrBehind
	}
	if a := n.Request("GET", "/-/backup", ""); a.StatusCode != 503 || a.Code(t) != "not-ready" {
		t.Errorf("behind: got %d %s, want 503 not-ready", a.StatusCode, a.Text)
	}
	if a := n.Request("POST", "/-/restore", "x"); a.StatusCode != 507 || a.Code(t) != "disk-full" {
		t.Errorf("disk full: got %d %s, want 507 disk-full", a.StatusCode, a.Text)
	}
	for what, allow := range map[string]string{"POST /-/backup": "GET, HEAD", "GET /-/restore": "POST"} {
		method, path, _ := strings.Cut(what, " ")
		if a := n.Request(method, path, ""); a.StatusCode != http.StatusMethodNotAllowed || a.Header.Get("Allow") != allow {
			t.Errorf("%s: got %d, Allow %q, want 405 and %q", what, a.StatusCode, a.Header.Get("Allow"), allow)
		}
	}
}

// Neither kind of partial restore may add writes to the seen set that it has left out, because the
// complete restore would then treat their keys as deleted.
func TestCompleteRestoreAfterAPartialOneWritesTheRemainingKeys(t *testing.T) {
	source := keeping(t, stored(t, someRecords(20)...), nil)
	complete := source.Request("GET", "/-/backup", "").Text
	partial := source.Request("GET", "/-/backup?prefix=key0001", "").Text
	for path, file := range map[string]string{"/-/restore": partial, "/-/restore?prefix=key0001": complete} {
		store := new(storetest.Memory)
		target := keeping(t, store, nil)
		got := target.Request("POST", path, file)
		if !strings.Contains(got.Text, `"keys":10,"deletions":0,`) || store.Len() != 10 {
			t.Errorf("%s: got %s and %d keys, want 10", path, got.Text, store.Len())
		}
		if store.Seen().Has(someRecords(20)[0].Version.Dot) {
			t.Errorf("%s: the node has seen a write outside the prefix", path)
		}
		got = target.Request("POST", "/-/restore", complete)
		if !strings.Contains(got.Text, `"written":11,"present":10,"newer":0,"forgotten":0`) || store.Len() != 20 {
			t.Errorf("after %s: got %s and %d keys, want 20", path, got.Text, store.Len())
		}
	}
	for _, query := range []string{"prefix=", "db=", "db=x", "prefix=-/", "r=all"} {
		if got := source.Request("GET", "/-/backup?"+query, ""); got.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: got %d, want 400", query, got.StatusCode)
		}
	}
}

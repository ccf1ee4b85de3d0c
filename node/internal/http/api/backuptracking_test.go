package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/token"
)

// recordedBackups receives a line for each recorded backup.
type recordedBackups chan string

func (recordedBackups) Status() client.BackupStatus { return client.BackupStatus{} }

func (r recordedBackups) RecordSuccess(_ time.Time, info client.BackupInfo, _ ...any) {
	r <- fmt.Sprintf("%d keys, %d bytes", info.Keys, info.Size)
}

func (r recordedBackups) RecordFailure(bool, error, ...any) { r <- "failed" }

func (r recordedBackups) RecordRestore() { r <- "restored" }

func (r recordedBackups) want(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-r:
		if got != want {
			t.Errorf("recorded %q, want %q", got, want)
		}
	case <-time.After(time.Minute):
		t.Errorf("recorded nothing, want %q", want)
	}
}

func TestOnlyBackupsOfAllKeysAreRecorded(t *testing.T) {
	recorded := make(recordedBackups, 10)
	n := keeping(t, stored(t, someRecords(3)...), func(c *testConfig) { c.Backups = recorded })
	for _, request := range []string{"GET /-/backup?db=1", "GET /-/backup?r=1", "GET /-/backup?r=all", "HEAD /-/backup"} {
		statusOf(n, request)
	}
	recorded.want(t, fmt.Sprintf("3 keys, %d bytes", len(n.Request("GET", "/-/backup", "").Text)))
	if len(recorded) > 0 {
		t.Errorf("also recorded %q", <-recorded)
	}
}

func TestBackupThatIsCutOffIsRecordedAsFailed(t *testing.T) {
	recorded := make(recordedBackups, 10)
	records := someRecords(32)
	for i := range records[:32] {
		records[i].Value = make([]byte, 1<<20)
	}
	n := keeping(t, stored(t, records...), func(c *testConfig) { c.Backups = recorded })
	response, err := http.Get("http://" + n.Address + "/-/backup")
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	recorded.want(t, "failed")
}

func TestEveryTokenThatReadsAllKeysMayTakeABackup(t *testing.T) {
	for line, want := range map[string]string{
		"read %s":               "200",
		"write %s max-size=1GB": "200",
		"read %s db=1":          "403",
		"write %s prefix=a/":    "403",
		"monitor %s":            "403",
	} {
		const text = "the-token-for-backups"
		set, err := token.Parse(fmt.Appendf(nil, line, text))
		if err != nil {
			t.Fatal(err)
		}
		n := keeping(t, stored(t), func(c *testConfig) {
			c.LookupToken = set.Lookup
			c.Quotas = access.NewQuotas(c.Store, c.Log)
		})
		for _, request := range []string{"GET /-/backup", "GET /-/backup?r=1"} {
			if got := statusOf(n, request, "Authorization", "Bearer "+text); !strings.HasPrefix(got, want) {
				t.Errorf("%s with %q: got %s, want %s", request, line, got, want)
			}
		}
	}
}

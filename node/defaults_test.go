package node

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestAPutCreatesItsDatabase(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	r.Call(t, "GET /5/name").Want("404 ...")
	r.Call(t, "PUT /5/a//b x").Want("400 ...")
	if got := r.databases.Store.Local(); len(got) > 0 {
		t.Errorf("got the databases %v, want none after a read and a rejected write", got)
	}
	r.Call(t, "PUT /5/name ann").Want("201")
	if got := r.databases.Store.Local(); !slices.Equal(got, []int{5}) {
		t.Errorf("got the databases %v, want 5", got)
	}
	r.DialRedis(t).Want("select 5", "+OK", "get name", "ann")
	r.Call(t, "DELETE /5/name").Want("204")
	r.Call(t, "GET /5/name").Want("404 ...")
	r.Call(t, "DELETE /6/name").Want("204")
	large := strings.Repeat("v", DefaultMaxValue+1)
	run(t, Config{Memory: nodetest.MediumNode}).Call(t, "PUT /7/large "+large).Want("201")
}

func TestANumberedKeyStaysPlainUntilARedisClientUsesItsDatabase(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	r.Call(t, "PUT /2024/report text").Want("201")
	r.DialRedis(t).Want("set k v", "+OK", "flushall", "+OK", "select 2024", "+OK", "ping", "+PONG")
	r.Call(t, "GET /2024/report").Want("200 text")
	if meta, err := r.store.Lookup("2024/report"); err != nil || meta.Version.IsWriteBack() || r.databases.Store.HasHead(2024) {
		t.Errorf("got %+v and %v, want a plain key outside any database", meta, err)
	}
	c := r.DialRedis(t)
	c.Want("select 2024", "+OK")
	nodetest.Await(t, "the converted key", func() bool { return c.Do("get", "report") == "text" })
	r.Call(t, "GET /2024/report").Want("200 text")
}

func TestANodeThatIsItsOnlySeedCreatesTheListedDatabases(t *testing.T) {
	t.Parallel()
	first := run(t, Config{}) // only to find a port that is free for TCP and UDP
	address := first.Address()
	first.Stop(t)()
	r := run(t, Config{Port: first.endpoint.port, Join: []string{address}, AtomicDatabases: []string{"0-3"}})
	nodetest.Await(t, "the databases, without any client", func() bool {
		view := r.status.View()
		return verdict.AreDatabasesReady(&view, "0-3")
	})
}

func TestAMissingAbsoluteBackupDirectoryIsReportedUntilItExists(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "unmounted")
	r := run(t, Config{BackupTo: dir, BackupInterval: time.Second})
	r.awaitProblem(t, verdict.CodeBackupFailed, "unmounted does not exist; create or mount it")
	r.AwaitResponse(t, http.MethodGet, "/-/members", "", `"reason":"open `)
	seen := string(wire.EncodeLine(api.RestrictView(r.status.View(), token.Grant{Role: token.Monitor}).Backups))
	if strings.Contains(seen, "does not exist") || strings.Contains(seen, `"reason"`) {
		t.Errorf("a monitor sees an error text: %s", seen)
	}
	cluster.Must(t, os.Mkdir(dir, 0o700))
	nodetest.Await(t, "a backup without warnings", func() bool {
		status := r.backups.Status()
		return status.Last != nil && status.Failure == nil && status.DestinationError == ""
	})
}

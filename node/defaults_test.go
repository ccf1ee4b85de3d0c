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
)

func TestThePrefixOfADatabaseIsAllowedByDefault(t *testing.T) {
	t.Parallel()
	r := run(t, Config{AtomicDatabases: []string{"0"}})
	r.awaitResponse(t, http.MethodPut, "/0/bob", "2", "201")
	r.dialZero(t).want("get bob", "2")
	for request, want := range map[string]string{
		"GET /0/ann": "404", "DELETE /0/eve": "204", "GET /-/inspect/0/ann": "200",
		"PUT /0/a:b": "201", "PUT /0/a/b": "201", "PUT /00/a": "201", "PUT /10000/a": "201",
	} {
		method, path, _ := strings.Cut(request, " ")
		if got := r.ask(t, method, path, ""); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}

func TestAPutCreatesItsDatabase(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	r.call(t, "GET /5/name").want("404 ...")
	r.call(t, "PUT /5/a//b x").want("400 ...")
	if got := r.databases.Store.Local(); len(got) > 0 {
		t.Errorf("got the databases %v, want none after a read and a rejected write", got)
	}
	r.call(t, "PUT /5/name ann").want("201")
	if got := r.databases.Store.Local(); !slices.Equal(got, []int{5}) {
		t.Errorf("got the databases %v, want 5", got)
	}
	r.dialRedis(t).want("select 5", "+OK", "get name", "ann")
	r.call(t, "DELETE /5/name").want("204")
	r.call(t, "GET /5/name").want("404 ...")
	r.call(t, "DELETE /6/name").want("204")
	large := strings.Repeat("v", DefaultMaxValue+1)
	run(t, Config{Memory: mediumNode}).call(t, "PUT /7/large "+large).want("201")
}

func TestANumberedKeyStaysPlainUntilARedisClientUsesItsDatabase(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	r.call(t, "PUT /2024/report text").want("201")
	r.dialRedis(t).want("set k v", "+OK", "flushall", "+OK", "select 2024", "+OK", "ping", "+PONG")
	r.call(t, "GET /2024/report").want("200 text")
	if meta, err := r.store.Lookup("2024/report"); err != nil || meta.Version.IsWriteBack() || r.databases.Store.HasHead(2024) {
		t.Errorf("got %+v and %v, want a plain key outside any database", meta, err)
	}
	c := r.dialRedis(t)
	c.want("select 2024", "+OK")
	awaitTrue(t, "the converted key", func() bool { return c.do("get", "report") == "text" })
	r.call(t, "GET /2024/report").want("200 text")
}

func TestANodeThatIsItsOnlySeedCreatesTheListedDatabases(t *testing.T) {
	t.Parallel()
	first := run(t, Config{}) // only to find a port that is free for TCP and UDP
	address := first.Address()
	first.stop(t)()
	r := run(t, Config{Port: first.endpoint.port, Join: []string{address}, AtomicDatabases: []string{"0-3"}})
	awaitTrue(t, "the databases, without any client", func() bool {
		view := r.status.View()
		return verdict.AreDatabasesReady(&view, "0-3")
	})
}

func TestPrettyIndentsJSON(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	for _, path := range []string{"/-/members?pretty", "/-/keys?pretty=true&limit=1", "/-/databases?pretty"} {
		r.awaitResponse(t, http.MethodGet, path, "", "200 {\n  \"")
	}
	r.awaitResponse(t, http.MethodGet, "/-/members", "", `200 {"`)
}

func TestAMissingAbsoluteBackupDirectoryIsReportedUntilItExists(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "unmounted")
	r := run(t, Config{BackupTo: dir, BackupInterval: time.Second})
	r.awaitProblem(t, verdict.CodeBackupFailed, "unmounted does not exist; create or mount it")
	r.awaitResponse(t, http.MethodGet, "/-/members", "", `"reason":"open `)
	seen := string(wire.EncodeLine(api.RestrictView(r.status.View(), token.Grant{Role: token.Monitor}).Backups))
	if strings.Contains(seen, "does not exist") || strings.Contains(seen, `"reason"`) {
		t.Errorf("a monitor sees an error text: %s", seen)
	}
	cluster.Must(t, os.Mkdir(dir, 0o700))
	awaitTrue(t, "a backup without warnings", func() bool {
		status := r.backups.Status()
		return status.Last != nil && status.Failure == nil && status.DestinationError == ""
	})
}

func TestCreatingTheListedDatabasesIsOneEvent(t *testing.T) {
	t.Parallel()
	r := run(t, Config{AtomicDatabases: []string{"0-15"}})
	var events string
	awaitTrue(t, "the event", func() bool {
		events = r.ask(t, "GET", "/-/events?follow=0", "")
		return strings.Contains(events, "created")
	})
	if strings.Count(events, "created") != 1 || !strings.Contains(events, `"databases":"0-15"`) {
		t.Errorf("got %s", events)
	}
}

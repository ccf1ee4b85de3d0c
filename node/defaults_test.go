package node

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/api"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/test/cluster"
)

func TestThePrefixOfAnAtomicDatabaseIsAllowedByDefault(t *testing.T) {
	t.Parallel()
	r := run(t, Config{AtomicDatabases: []string{"0"}})
	r.awaitResponse(t, http.MethodPut, "/0/bob", "2", "201")
	r.dialZero(t).want("get bob", "2")
	for request, want := range map[string]string{
		"GET /0/ann": "404", "DELETE /0/eve": "204", "GET /-/inspect/0/ann": "200",
		"PUT /0/a:b": "400", "PUT /0/a/b": "400", "PUT /00/a": "400", "PUT /1/bob": "400", "GET /1/bob": "400",
	} {
		method, path, _ := strings.Cut(request, " ")
		if got := r.ask(t, method, path, ""); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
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
	seen := string(web.EncodeLine(api.RestrictView(r.status.View(), token.Grant{Role: token.Monitor}).Backups))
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

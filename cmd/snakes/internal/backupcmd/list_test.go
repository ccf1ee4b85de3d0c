package backupcmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/backupstore"
)

// The older backup is complete, and must not take the place of the archived one.
func TestAnArchivedBackupIsNamedAndNotSkipped(t *testing.T) {
	name := func(day int) backupstore.Name {
		return backupstore.Name{Owner: backupstore.OwnerOf("snakes", "id"), Time: time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC)}
	}
	older, archived := name(1).String(), name(2).String()
	storage := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("list-type"):
			fmt.Fprint(w, "<ListBucketResult>")
			for _, file := range []string{older, archived} {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>1</Size></Contents><Contents><Key>.%[1]s.json</Key></Contents>", file)
			}
			fmt.Fprint(w, "</ListBucketResult>")
		case strings.Contains(r.URL.Path, archived):
			http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
		default:
			http.ServeContent(w, r, "", time.Now(), strings.NewReader(`{"size":1}`))
		}
	}))
	defer storage.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "none"))
	store, err := backupstore.Open(t.Context(), "s3://bucket?region=test&endpoint="+storage.URL, backupstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	r := &Runner{Stderr: io.Discard}
	chosen, err := r.chooseBackup(t.Context(), store, time.Time{}, nil, backup.Scope{}, nil)
	if err == nil || !strings.Contains(err.Error(), archived) || !strings.Contains(err.Error(), "is archived") {
		t.Errorf("got %q, %v, want an error that names %s", chosen, err, archived)
	}
	if chosen, err := r.chooseBackup(t.Context(), store, name(2).Time, nil, backup.Scope{}, nil); chosen != older || err != nil {
		t.Errorf("with --before: got %q, %v, want %s", chosen, err, older)
	}
}

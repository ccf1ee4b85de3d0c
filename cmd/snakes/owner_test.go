//go:build e2e

package main

import (
	"os"
	"strings"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestAnotherUsersDataInTheWorkingDirectoryIsIgnored(t *testing.T) {
	t.Chdir(t.TempDir())
	store, err := disk.Open(disk.Config{Dir: "data"})
	cluster.Must(t, err)
	cluster.Must(t, store.SaveState("members", []byte(`{"1":{"n":"c","a":"10.0.0.3:9000"}}`)))
	cluster.Must(t, store.Close())
	environment := map[string]string{}
	p := program{getenv: func(name string) string { return environment[name] }}
	found := func() string { return strings.Join(p.findLocalNode(t.TempDir()).others, ",") }
	if got := found(); got != "10.0.0.3:9000" {
		t.Errorf("own directory: got %q, want the member", got)
	}
	if err := os.Chown("data", 12345, -1); err != nil {
		cluster.SkipMissing(t, "cannot give the directory to another user: %v", err)
	}
	if got := found(); got != "" {
		t.Errorf("another user's directory: got %q, want no members", got)
	}
	environment["SUDO_UID"] = "12345"
	if got := found(); got != "10.0.0.3:9000" {
		t.Errorf("through sudo: got %q, want the member", got)
	}
}

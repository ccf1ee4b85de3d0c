package main

import (
	"errors"
	"os"
	"testing"
	"time"
)

func TestASourceArchiveNeedsNoGitHistory(t *testing.T) {
	t.Chdir(t.TempDir())
	want := time.Unix(1_700_000_000, 0)
	if err := errors.Join(os.WriteFile("CHANGELOG.md", nil, 0o600), os.Chtimes("CHANGELOG.md", want, want)); err != nil {
		t.Fatal(err)
	}
	if got, err := commitTime(t.Context()); !got.Equal(want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

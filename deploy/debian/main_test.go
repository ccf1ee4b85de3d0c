package main

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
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

// Otherwise the upgrade to the next release would take the template for an edited configuration, and keep it.
func TestPostinstRecognizesTheTemplate(t *testing.T) {
	template, templateErr := os.ReadFile("default")
	script, scriptErr := os.ReadFile("postinst")
	if err := errors.Join(templateErr, scriptErr); err != nil {
		t.Fatal(err)
	}
	template = bytes.ReplaceAll(template, []byte("\r\n"), []byte("\n")) // in a checkout on Windows
	if sum := fmt.Appendf(nil, "%x", md5.Sum(template)); !bytes.Contains(script, sum) {
		t.Errorf("add the checksum %s to is_template in postinst", sum)
	}
}

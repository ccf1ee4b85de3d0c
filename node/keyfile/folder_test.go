//go:build unix

package keyfile

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// makeFolder creates files by their paths. A content that starts with "-> " is the target of a link, in which
// $DIR stands for the result.
func makeFolder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "config")
	for name, content := range files {
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if target, isLink := strings.CutPrefix(content, "-> "); isLink {
			err = errors.Join(err, os.Symlink(strings.ReplaceAll(target, "$DIR", dir), path))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(content), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func acceptAll(string) error { return nil }

// expectFolder compares the values of the entries, or their problems, with want.
func expectFolder(t *testing.T, dir string, want map[string]string) *Reader {
	t.Helper()
	r, err := ReadFolder(dir, 1000, acceptAll)
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]string)
	for e, err := range r.Entries() {
		if err != nil {
			t.Fatal(err)
		}
		got[e.Key] = string(e.Value)
		if e.Problem != nil {
			got[e.Key] = e.Problem.Error()
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	return r
}

func TestReadFolderKeepsNamesAndBytes(t *testing.T) {
	files := map[string]string{"a.conf": "\xef\xbb\xbfa\r\n", "empty": "", "sub/50%25 é/b": "\xff\xfe\x00", "-": "1"}
	expectFolder(t, makeFolder(t, files), files)
}

func TestReadFolderFollowsTheLinksOfAConfigMap(t *testing.T) {
	dir := makeFolder(t, map[string]string{
		"..2027_01/app.yaml": "a", "..2027_01/sub/b": "b", "..2027_01/sub/.hidden": "c", "..data": "-> ..2027_01",
		"app.yaml": "-> ..data/app.yaml", "sub": "-> ..data/sub", "absolute": "-> $DIR/app.yaml",
		"../link": "-> config",
	})
	t.Chdir(filepath.Join(dir, "../link"))
	for _, path := range []string{dir, filepath.Join(dir, "../link"), ".", "../config/"} {
		r := expectFolder(t, path, map[string]string{"app.yaml": "a", "sub/b": "b", "absolute": "a"})
		if !slices.Contains(r.Skipped(), "sub/.hidden") || !slices.Contains(r.Skipped(), "..data/") {
			t.Errorf("got the skipped keys %q", r.Skipped())
		}
	}
}

func TestReadFolderReportsOtherLinksAndSpecialFiles(t *testing.T) {
	dir := makeFolder(t, map[string]string{
		"../config2/secret": "s", "out": "-> ../config2/secret", "up": "-> ..", "absolute": "-> $DIR2",
		"dangling": "-> nothing", "loop": "-> loop", "sub/parent": "-> ..", "topipe": "-> pipe",
	})
	if err := syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	const outside, broken = "it is a link that leads out of the directory", "it is a link that cannot be followed"
	r := expectFolder(t, dir, map[string]string{
		"out": outside, "up": outside, "absolute": outside, "dangling": broken, "loop": broken,
		"sub/parent": "it is a link to a directory that contains it",
		"pipe":       "it is not a regular file", "topipe": "it is not a regular file",
	})
	if !slices.Contains(r.Skipped(), "up/") {
		t.Errorf("got the skipped keys %q, want up/ among them", r.Skipped())
	}
}

func TestReadFolderCountsLinksTowardsTheLimit(t *testing.T) {
	dir := makeFolder(t, map[string]string{"a": "12345", "b": "-> a"})
	if _, err := ReadFolder(dir, 10, acceptAll); err != nil {
		t.Error(err)
	}
	if _, err := ReadFolder(dir, 9, acceptAll); err == nil || !strings.Contains(err.Error(), "more than 9 bytes") {
		t.Errorf("got %v, want an error about the limit", err)
	}
}

func TestContentTypeOf(t *testing.T) {
	for _, row := range [][3]string{
		{"a/b.JSON", "", "application/json"},
		{"b.yml", "\x00", "application/yaml"},
		{"a.json/nginx.conf", "é", "text/plain; charset=utf-8"},
		{"b.der", "\xff", "application/octet-stream"},
		{"b", "\x00", "application/octet-stream"},
	} {
		if got := contentTypeOf(row[0], []byte(row[1])); got != row[2] {
			t.Errorf("%s: got %s, want %s", row[0], got, row[2])
		}
	}
}

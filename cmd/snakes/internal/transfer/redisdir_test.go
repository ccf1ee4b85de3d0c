package transfer

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestTheNewestCompleteFileOfRedisIsChosen(t *testing.T) {
	savedAt := func(digit string) string {
		return "REDIS0011\xfa\x05ctime\x01" + digit + "\xff" + strings.Repeat("\x00", 8)
	}
	const base, writes = "appendonlydir/a.aof.1.base.rdb", "appendonlydir/a.aof.1.incr.aof"
	const manifest = "appendonlydir/a.aof.manifest"
	const list = "file a.aof.1.base.rdb seq 1 type b\nfile a.aof.1.incr.aof seq 1 type i\n"
	const command = "*2\r\n$3\r\nDEL\r\n$1\r\na\r\n"
	type files = map[string]string
	for name, row := range map[string]struct {
		files           files
		changed         int64 // the modification time of the files, if it is not the current time
		want, wantError string
	}{
		"a snapshot":              {files: files{"dump.rdb": savedAt("1"), "temp-7.rdb": "REDIS"}, want: "dump.rdb"},
		"another name":            {files: files{"shop.rdb": savedAt("1")}, want: "shop.rdb"},
		"two snapshots":           {files: files{"dump.rdb": savedAt("1"), "shop.rdb": savedAt("1")}, wantError: "unclear"},
		"a corrupt snapshot":      {files: files{"dump.rdb": "REDIS0011"}, wantError: "truncated"},
		"a newer base":            {files: files{"dump.rdb": savedAt("1"), base: savedAt("2"), writes: "", manifest: list}, want: base},
		"an older base":           {files: files{"dump.rdb": savedAt("3"), base: savedAt("2"), writes: "", manifest: list}, want: "dump.rdb"},
		"later writes":            {files: files{"dump.rdb": savedAt("3"), base: savedAt("2"), writes: command, manifest: list}, wantError: "cannot replay"},
		"a clean stop":            {files: files{"dump.rdb": savedAt("3"), base: savedAt("1"), writes: command, manifest: list}, changed: 2, want: "dump.rdb"},
		"the same second":         {files: files{"dump.rdb": savedAt("3"), base: savedAt("1"), writes: command, manifest: list}, changed: 3, wantError: "without clients"},
		"a clean stop of Redis 6": {files: files{"dump.rdb": savedAt("3"), "appendonly.aof": command}, changed: 2, want: "dump.rdb"},
		"no snapshot":             {files: files{"appendonly.aof": command}, changed: 2, wantError: "cannot replay"},
		"no manifest":             {files: files{base: savedAt("2")}, wantError: "cannot replay"},
		"another directory":       {files: files{"dump.rdb": savedAt("3"), "log/a.aof.manifest": list}, wantError: "cannot replay"},
		"a preamble":              {files: files{"appendonly.aof": savedAt("2")}, want: "appendonly.aof"},
		"preamble and writes":     {files: files{"dump.rdb": savedAt("3"), "appendonly.aof": savedAt("2") + command}, wantError: "cannot replay"},
		"only commands":           {files: files{"dump.rdb": savedAt("3"), "appendonly.aof": command}, wantError: "cannot replay"},
	} {
		dir := t.TempDir()
		for name, content := range row.files {
			path := filepath.Join(dir, name)
			_ = os.Mkdir(filepath.Dir(path), 0o700) // it may exist
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			if row.changed > 0 && name != manifest && name != "dump.rdb" {
				if err := os.Chtimes(path, time.Time{}, time.Unix(row.changed, 0)); err != nil {
					t.Fatal(err)
				}
			}
		}
		found, err := FindRedisFiles(dir)
		if err != nil {
			t.Fatal(err)
		}
		got, err := found.Newest(t.Context())
		if err != nil && (row.want != "" || !strings.Contains(err.Error(), row.wantError)) || err == nil && got != filepath.Join(dir, row.want) {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, row.want+row.wantError)
		}
	}
}

func TestRejectNestedFindsNewerFilesOfRedis(t *testing.T) {
	dump := func(saved string) string {
		return "REDIS0011\xfa\x05ctime\x01" + saved + "\xff" + strings.Repeat("\x00", 8)
	}
	receipt := fmt.Sprintf("sha256 %x\n", sha256.Sum256([]byte(dump("7"))))
	type files = map[string]string // all were modified at the time 5, except for snapshots
	for name, row := range map[string]struct {
		files      files
		isRejected bool
	}{
		"only a nested dump":             {files{"a/b/dump.rdb": dump("1")}, true},
		"a newer dump":                   {files{"dump.rdb": dump("1"), "a/dump.rdb": dump("2")}, true},
		"an older dump, copied later":    {files{"dump.rdb": dump("2"), "a/dump.rdb": dump("1")}, false},
		"a copy of the dump":             {files{"dump.rdb": dump("2"), "a/dump.rdb": dump("2")}, false},
		"a newer append-only file":       {files{"dump.rdb": dump("4"), "a/appendonlydir/a.aof.1.incr.aof": "*"}, true},
		"an older append-only file":      {files{"dump.rdb": dump("6"), "a/appendonly.aof": "*"}, false},
		"its own append-only file":       {files{"appendonlydir/a.aof.1.base.rdb": dump("1")}, false},
		"the data directory":             {files{"dump.rdb": dump("1"), "data/dump.rdb": dump("2")}, false},
		"a dump after the import":        {files{"marker": receipt, "a/dump.rdb": dump("6")}, true},
		"a dump before the import":       {files{"marker": receipt, "a/dump.rdb": dump("4")}, false},
		"the imported dump":              {files{"marker": receipt, "a/dump.rdb": dump("7")}, false},
		"a marker that names no files":   {files{"marker": "", "a/dump.rdb": dump("4")}, true},
		"an import of the outdated dump": {files{"marker": receipt, "dump.rdb": dump("1"), "a/dump.rdb": dump("2")}, true},
	} {
		dir := t.TempDir()
		for name, content := range row.files {
			path := filepath.Join(dir, name)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
			if err == nil && filepath.Ext(name) != ".rdb" {
				err = os.Chtimes(path, time.Time{}, time.Unix(5, 0))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		found, err := FindRedisFiles(dir)
		if err != nil {
			t.Fatal(err)
		}
		err = found.RejectNested(t.Context(), dir, filepath.Join(dir, "data"), filepath.Join(dir, "marker"))
		if isRejected := strings.Contains(fmt.Sprint(err), "a subdirectory has"); isRejected != row.isRejected {
			t.Errorf("%s: got %v, want a rejection: %t", name, err, row.isRejected)
		}
	}
}

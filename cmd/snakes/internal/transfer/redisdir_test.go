package transfer

import (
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

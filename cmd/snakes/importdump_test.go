package main

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"
)

func TestImportAcceptsOrExplainsTheFormsOfAnRDBFile(t *testing.T) {
	const empty = "REDIS0011\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	const mark = "7994aea0f4d4f08e0b0fb5d4870ee67d4601c2ef"
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write([]byte(empty))
	_ = w.Close()
	for name, row := range map[string]struct{ file, want string }{
		"from redis-cli --rdb -": {empty + mark, "has no keys"},
		"concatenated":           {empty + mark + empty, "unexpected data after the end"},
		"truncated gzip":         {compressed.String()[:compressed.Len()-4], "the gzip file is truncated"},
		"compressed by Valkey":   {"VCS\x01\x01\x00\x01", "Valkey has compressed it"},
		"with a function":        {"REDIS0011\xf5\x01f" + empty[9:], "nothing was written, because the import would lose"},
		"xz":                     {"\xfd7zXZ\x00\x00\x04", "'xz -d'"},
		"zstd":                   {"\x28\xb5\x2f\xfd\x00", "'zstd -d'"},
		"bzip2":                  {"BZh91AY&SY\x00", "'bzip2 -d'"},
	} {
		if got := runHere(t.Context(), strings.NewReader(row.file), "import", "-"); !strings.Contains(got.stderr, row.want) {
			t.Errorf("%s: got %+v, want %q", name, got, row.want)
		}
	}
}

package rdb

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// samples are the files that testdata/generate.py has saved from real servers.
var samples = map[string]Omitted{
	"redis-6.2":  {},
	"redis-8.8":  {ReleasedEntries: 1, Functions: 1, FieldTTLs: 2},
	"valkey-9.1": {Functions: 1, FieldTTLs: 2},
}

type value struct {
	Type, LastID string
	Members      [][]string
	Expires      int64
}

func readSample(t testing.TB, name string) []byte {
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// readAll returns the keys of database 3.
func readAll(file []byte) (map[string]value, Omitted, error) {
	keys := make(map[string]value)
	for r := NewReader(bytes.NewReader(file)); ; {
		key, err := r.Next()
		if err != nil {
			return keys, r.Omitted, err
		}
		v := value{Type: key.Type, Expires: max(key.Expires.UnixMilli(), 0)}
		_ = r.ReadValue(func(m []string) error { // Next repeats the error
			isGroupRow := key.Type == "stream" && !strings.Contains(m[0], "-")
			if !isGroupRow {
				v.Members = append(v.Members, m)
			}
			return nil
		})
		if key.Type == "stream" {
			v.LastID = r.LastID
		}
		if key.Database == 3 {
			keys[key.Name] = v
		}
	}
}

// normalize removes differences in the order of members and the notation of scores.
func normalize(t *testing.T, keys map[string]value) map[string]value {
	for name, v := range keys {
		if v.Type != "list" && v.Type != "stream" {
			slices.SortFunc(v.Members, slices.Compare)
		}
		for i := 0; v.Type == "zset" && i < len(v.Members); i++ {
			score, err := strconv.ParseFloat(v.Members[i][1], 64)
			if err != nil {
				t.Error(err)
			}
			v.Members[i][1] = fmt.Sprint(score)
		}
		v.Members = append([][]string{}, v.Members...)
		keys[name] = v
	}
	return keys
}

func TestKeysEqualThoseOfTheServerThatWroteTheFile(t *testing.T) {
	for name, wantOmitted := range samples {
		var want map[string]value
		replies, err := gzip.NewReader(bytes.NewReader(readSample(t, name+".json.gz")))
		if err == nil {
			err = json.NewDecoder(replies).Decode(&want)
		}
		if err != nil {
			t.Fatal(err)
		}
		got, omitted, err := readAll(readSample(t, name+".rdb"))
		if err != io.EOF || omitted != wantOmitted {
			t.Errorf("%s: got %+v, %v, want %+v", name, omitted, err, wantOmitted)
		} else if diff := cmp.Diff(normalize(t, want), normalize(t, got)); diff != "" {
			t.Errorf("%s: %.2000s", name, diff)
		}
	}
}

func TestOnlyModuleRecordsWithDataAreCounted(t *testing.T) {
	for content, want := range map[string]int{"": 0, "\x02\x00": 0, "\x02\x01": 1, "\x02\x00\x05\x01a": 1, "\x05\x00\x02\x00": 1} {
		file := "REDIS0012\xf7\x81moduleid\x02\x02" + content + "\x00\xff" + strings.Repeat("\x00", 8)
		if _, omitted, err := readAll([]byte(file)); err != io.EOF || omitted.ModuleRecords != want {
			t.Errorf("%q: got %d records and %v, want %d", content, omitted.ModuleRecords, err, want)
		}
	}
}

func TestConsumerGroupsAreRead(t *testing.T) {
	const rest = "pending group worker 3-18; pending group worker 4-17; "
	for name, want := range map[string]string{
		"redis-6.2":  "group group 4-17 -1; consumer group worker; pending group worker 1-20; " + rest,
		"redis-8.8":  "group group 4-17 -1; consumer group worker; " + rest,
		"valkey-9.1": "group group 4-17 -1; consumer group worker; pending group worker 1-20; " + rest,
	} {
		got := ""
		r := NewReader(bytes.NewReader(readSample(t, name+".rdb")))
		for key, err := r.Next(); err == nil; key, err = r.Next() {
			_ = r.ReadValue(func(m []string) error { // Next repeats the error
				if width := map[string]int{"group": 4, "consumer": 3, "pending": 4}[m[0]]; key.Name == "stream" && width > 0 {
					got += strings.Join(m[:width], " ") + "; "
				}
				return nil
			})
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestTruncatedAndChangedFilesAreRejected(t *testing.T) {
	for name := range samples {
		file := readSample(t, name+".rdb")
		for i := len(file) - 1; i >= 0; i -= 53 {
			if _, _, err := readAll(file[:i]); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("%s truncated to %d bytes: got %v", name, i, err)
			}
			changed := slices.Clone(file)
			changed[i] ^= 1 << (i % 8)
			if _, _, err := readAll(changed); !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrUnsupported) {
				t.Fatalf("%s changed at byte %d: got %v", name, i, err)
			}
		}
	}
}

func TestUnknownContentIsNeverSkipped(t *testing.T) {
	const end = "\xff\x00\x00\x00\x00\x00\x00\x00\x00" // without a checksum
	for file, want := range map[string]error{
		"REDIS0011" + end:                      io.EOF,
		"REDIS0015\x00\x01k\x01v" + end:        io.EOF,
		"VALKEY081\x00\x01k\x01v" + end:        io.EOF,
		"REDIS0015\xf2\x00\x01\x01f" + end:     ErrUnsupported, // a hash template
		"VALKEY081\x17\x01k\x00" + end:         ErrUnsupported, // a path hash
		"REDIS0016" + end:                      ErrUnsupported,
		"VALKEY082" + end:                      ErrUnsupported,
		"REDIS0099" + end:                      ErrUnsupported,
		"VALKEY099" + end:                      ErrUnsupported,
		"REDIS0012\x16\x01k\x00" + end:         ErrUnsupported, // an encoding of Valkey
		"REDIS0014\x1c\x01k\x00" + end:         ErrUnsupported,
		"REDIS0009" + end + "*1\r\n":           ErrAppendOnly,
		"VALKEY080\xf3\x01j\x01\x00\x09" + end: ErrSlotImport,
		"REDIS0013\xf3\x00" + end:              ErrUnsupported,
		"REDIS0009" + end + "REDIS0009":        ErrCorrupt,
		"REDIS0009\x00\x80\x3f\xff\xff\xff":    ErrCorrupt,
	} {
		if _, _, err := readAll([]byte(file)); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", file, err, want)
		}
	}
}

func TestAStreamThatCommandsCannotRecreateIsRejected(t *testing.T) {
	// file returns a stream with the entries 0-1 and 0-second, the last ID 0-last and the given count of added entries.
	file := func(second, last, added byte) []byte {
		listpack := make([]byte, 6)
		for _, item := range []byte{2, 0, 1, 7, 0, hasSameFields, 0, 1, 8, 4, hasSameFields, 0, second, 9, 4} {
			listpack = append(listpack, item, 1)
		}
		return slices.Concat([]byte("REDIS0010\x13\x01k\x01\x10"), make([]byte, idBytes), []byte{byte(len(listpack) + 1)},
			listpack, []byte{0xff, 2, 0, last, 0, 1, 0, 0, added, 0, opEnd}, make([]byte, 8))
	}
	for name, row := range map[string]struct {
		file []byte
		want error
	}{
		"valid":                  {file(2, 2, 2), io.EOF},
		"a repeated ID":          {file(1, 2, 2), ErrCorrupt},
		"an entry above the end": {file(3, 2, 2), ErrCorrupt},
		"too few added entries":  {file(2, 2, 1), ErrCorrupt},
	} {
		if _, _, err := readAll(row.file); !errors.Is(err, row.want) {
			t.Errorf("%s: got %v, want %v", name, err, row.want)
		}
	}
}

func FuzzReader(f *testing.F) {
	for name := range samples {
		f.Add(readSample(f, name+".rdb"))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		_, _, err := readAll(file)
		if err != io.EOF && !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrUnsupported) {
			t.Errorf("unexpected error: %v", err)
		}
	})
}

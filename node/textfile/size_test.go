package textfile_test

import (
	"testing"

	"github.com/protocol7/snakes/node/textfile"
)

func TestSizesKeepTheirUnit(t *testing.T) {
	for _, text := range []string{"2GB", "2GiB", "10GB", "512MB", "100kB", "1000KiB", "3B"} {
		bytes, err := textfile.ParseSize(text)
		if got := textfile.FormatSize(bytes); err != nil || got != text {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
	for _, row := range []struct {
		bytes      int64
		like, want string
	}{
		{1 << 30, "1024 mib", "1024MiB"},
		{5 << 19, "4MiB", "2.5MiB"},
		{4096, "2GB", "4.1kB"},
		{4096, "2GiB", "4KiB"},
		{0, "2GiB", "0B"},
		{1 << 20, "1048576", "1MiB"},
	} {
		if got := textfile.FormatSizeLike(row.bytes, row.like); got != row.want {
			t.Errorf("%d like %s: got %s, want %s", row.bytes, row.like, got, row.want)
		}
	}
}

func TestSizesAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]int64{
		"2G": 2e9, "512m": 512e6, "2Gi": 2 << 30, "1.5MiB": 3 << 19, "64k": 64_000, "0.5 gb": 5e8, "1.1Ki": 1126, "010": 10,
		"1.5": 0, "1,5G": 0, "1.2.3G": 0, ".G": 0, "0.0001k": 0, "1/2G": 0, "1e3k": 0, "1i": 0, "1BB": 0, "9999999999G": 0,
	} {
		if got, err := textfile.ParseSize(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %d, %v, want %d", text, got, err, want)
		}
	}
}

func FuzzParseSize(f *testing.F) {
	f.Add("1.5Gi")
	f.Fuzz(func(t *testing.T, text string) {
		bytes, err := textfile.ParseSize(text)
		if err != nil {
			return
		}
		if again, err := textfile.ParseSize(textfile.FormatSize(bytes)); err != nil || again != bytes {
			t.Errorf("%q has %d bytes, but %d after formatting: %v", text, bytes, again, err)
		}
	})
}

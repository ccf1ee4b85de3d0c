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

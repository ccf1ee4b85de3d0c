package textfile

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// units are in the order in which FormatSize prefers them.
var units = []struct {
	name  string
	bytes int64
}{
	{"GiB", 1 << 30},
	{"MiB", 1 << 20},
	{"KiB", 1 << 10},
	{"GB", 1e9},
	{"MB", 1e6},
	{"kB", 1e3},
	{"B", 1},
	{"", 1},
}

// ParseSize returns the number of bytes in a size such as "512KiB" or "10MB". The number must be a
// positive integer. The unit is optional, and its case is ignored. The error does not contain text.
func ParseSize(text string) (int64, error) {
	digits := strings.TrimRight(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ ")
	name := strings.TrimSpace(text[len(digits):])
	for _, unit := range units {
		if !strings.EqualFold(name, unit.name) {
			continue
		}
		if n, err := strconv.ParseUint(digits, 10, 63); err == nil && n >= 1 && int64(n) <= math.MaxInt64/unit.bytes {
			return int64(n) * unit.bytes, nil
		}
	}
	return 0, errors.New("must be a positive size such as 1048576, 512KiB, 1MiB or 10MB")
}

// FormatSize is the inverse of [ParseSize]. It uses the first unit of which bytes is a multiple,
// and none for zero.
func FormatSize(bytes int64) string {
	for _, unit := range units {
		if bytes != 0 && bytes%unit.bytes == 0 {
			return strconv.FormatInt(bytes/unit.bytes, 10) + unit.name
		}
	}
	return "0"
}

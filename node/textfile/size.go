package textfile

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
)

// unit is a unit of size.
type unit struct {
	name  string
	bytes int64
}

func (u unit) isBinary() bool { return u.bytes%1000 != 0 && u.bytes > 1 }

// units are ordered from largest to smallest.
var units = []unit{
	{"GiB", 1 << 30},
	{"GB", 1e9},
	{"MiB", 1 << 20},
	{"MB", 1e6},
	{"KiB", 1 << 10},
	{"kB", 1e3},
	{"B", 1},
	{"", 1},
}

// ErrUnknownUnit is returned for a size such as "1G", which is decimal in Redis and binary in systemd.
var ErrUnknownUnit = errors.New("must have one of the units B, kB, KiB, MB, MiB, GB or GiB")

// ParseSize returns the number of bytes in a size such as "512KiB" or "10MB". The number must be a
// positive integer. The unit is optional, and its case is ignored. The error does not contain text.
func ParseSize(text string) (int64, error) {
	digits, name := cutUnit(text)
	index := slices.IndexFunc(units, func(u unit) bool { return strings.EqualFold(u.name, name) })
	n, err := strconv.ParseUint(digits, 10, 63)
	switch {
	case strings.Contains(digits, "."):
		return 0, errors.New("must be a whole number, such as 1536KiB instead of 1.5MiB")
	case n == 0:
		return 0, errors.New("must be a positive size such as 1048576, 512KiB, 1MiB or 10MB")
	case index < 0:
		return 0, ErrUnknownUnit
	case err != nil || int64(n) > math.MaxInt64/units[index].bytes:
		return 0, errors.New("is too large")
	}
	return int64(n) * units[index].bytes, nil
}

// FormatSize is the inverse of [ParseSize]. It uses the largest unit of which bytes is a multiple,
// and none for zero.
func FormatSize(bytes int64) string {
	for _, unit := range units {
		if bytes != 0 && bytes%unit.bytes == 0 {
			return strconv.FormatInt(bytes/unit.bytes, 10) + unit.name
		}
	}
	return "0"
}

// FormatSizeLike formats bytes in the unit of the size like, with at most one decimal. For less than
// a tenth of that unit, it uses a smaller unit of the same kind, binary or decimal. If like has no
// unit, the result is that of [FormatSize].
func FormatSizeLike(bytes int64, like string) string {
	_, name := cutUnit(like)
	first := slices.IndexFunc(units, func(u unit) bool { return strings.EqualFold(u.name, name) })
	if first < 0 || name == "" {
		return FormatSize(bytes)
	}
	for _, u := range units[first:] {
		switch {
		case u.isBinary() != units[first].isBinary() || bytes < u.bytes/10:
		case bytes%u.bytes == 0:
			return strconv.FormatInt(bytes/u.bytes, 10) + u.name
		default:
			return strconv.FormatFloat(float64(bytes)/float64(u.bytes), 'f', 1, 64) + u.name
		}
	}
	return strconv.FormatInt(bytes, 10) + "B"
}

// cutUnit splits a size into its number and the name of its unit.
func cutUnit(text string) (digits, name string) {
	digits = strings.TrimRight(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ ")
	return digits, strings.TrimSpace(text[len(digits):])
}

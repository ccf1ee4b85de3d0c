package textfile

import (
	"errors"
	"math/big"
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
}

// findUnit returns the index of a unit, or -1. The final B is optional, so G is decimal and Gi is
// binary, as in Kubernetes. Redis also reads G as decimal.
func findUnit(name string) int {
	return slices.IndexFunc(units, func(u unit) bool {
		return strings.EqualFold(u.name, name) || strings.EqualFold(u.name, name+"B")
	})
}

// ErrUnknownUnit is returned for a size such as "1TB".
var ErrUnknownUnit = errors.New("must have one of the units B, kB, KiB, MB, MiB, GB or GiB")

var errNotSize = errors.New("must be a positive size such as 1048576, 512KiB, 1MiB or 10MB")

// ParseSize returns the number of bytes in a positive size such as "512KiB", "2G" or "1.5MiB", rounded
// down. The unit is optional, and its case is ignored. The error does not contain text.
func ParseSize(text string) (int64, error) {
	digits, name := cutUnit(text)
	if strings.Trim(digits, "0123456789.") != "" {
		return 0, errNotSize
	}
	number, isNumber := new(big.Rat).SetString(digits)
	index := findUnit(name)
	switch {
	case !isNumber:
		return 0, errNotSize
	case index < 0:
		return 0, ErrUnknownUnit
	case units[index].bytes == 1 && !number.IsInt():
		return 0, errors.New("must be a whole number of bytes, or have a unit, as in 1.5MiB")
	}
	bytes := new(big.Int).Mul(number.Num(), big.NewInt(units[index].bytes))
	bytes.Quo(bytes, number.Denom())
	switch {
	case bytes.Sign() == 0:
		return 0, errNotSize
	case !bytes.IsInt64():
		return 0, errors.New("is too large")
	}
	return bytes.Int64(), nil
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
	first := findUnit(name)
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

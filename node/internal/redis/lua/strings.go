package lua

import (
	"math"
	"slices"
	"strings"
)

var stringFunctions = map[string]func(Call) []Value{
	"byte": stringByte, "char": stringChar, "find": stringFind, "format": stringFormat,
	"gmatch": stringGmatch, "gfind": stringGmatch, "gsub": stringGsub, "len": stringLen,
	"lower": stringLower, "match": stringMatch, "rep": stringRep, "reverse": stringReverse,
	"sub": stringSub, "upper": stringUpper,
}

func stringLen(c Call) []Value { return one(float64(len(c.text(0)))) }

// sliceBounds converts inclusive Lua positions, which count from the end if negative, to the bounds
// of a Go slice.
func sliceBounds(first, last, length int) (from, to int) {
	if first < 0 {
		first += length + 1
	}
	if last < 0 {
		last += length + 1
	}
	from = min(max(first-1, 0), length)
	return from, max(from, min(last, length))
}

// stringSub is not charged for memory, because a substring shares the bytes of its parent.
func stringSub(c Call) []Value {
	s := c.text(0)
	from, to := sliceBounds(c.integer(1), c.integerOr(2, -1), len(s))
	return one(s[from:to])
}

func stringByte(c Call) []Value {
	s := c.text(0)
	first := c.integerOr(1, 1)
	from, to := sliceBounds(first, c.integerOr(2, first), len(s))
	c.Alloc((to - from) * valueBytes)
	values := make([]Value, to-from)
	for i := range values {
		c.Work(2)
		values[i] = float64(s[from+i])
	}
	return values
}

func stringChar(c Call) []Value {
	c.Alloc(len(c.Args))
	bytes := make([]byte, len(c.Args))
	for i := range bytes {
		n := c.integer(i)
		if n < 0 || n > 255 {
			c.failArg(i, "invalid value")
		}
		bytes[i] = byte(n)
	}
	return one(string(bytes))
}

func stringRep(c Call) []Value {
	s := c.text(0)
	n := c.integer(1)
	if s == "" || n <= 0 {
		return one("")
	}
	c.Alloc(min(n, math.MaxInt/len(s)) * len(s))
	return one(strings.Repeat(s, n))
}

// transform returns a copy of the first argument that change has modified in place.
func (c Call) transform(change func([]byte)) []Value {
	s := c.text(0)
	c.Alloc(len(s))
	c.Work(len(s) / loopBytesPerStep)
	bytes := []byte(s)
	change(bytes)
	return one(string(bytes))
}

func stringReverse(c Call) []Value { return c.transform(slices.Reverse) }

func stringLower(c Call) []Value { return c.flipCase('A', 'Z') }

func stringUpper(c Call) []Value { return c.flipCase('a', 'z') }

// flipCase changes the case of the ASCII letters from first to last and preserves all other bytes.
func (c Call) flipCase(first, last byte) []Value {
	return c.transform(func(bytes []byte) {
		for i, b := range bytes {
			if b >= first && b <= last {
				bytes[i] = b ^ 0x20
			}
		}
	})
}

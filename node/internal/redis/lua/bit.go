package lua

import (
	"fmt"
	"math"
	"math/bits"
)

// bitFunctions implements LuaBitOp (bitop.luajit.org), which operates on 32-bit integers.
var bitFunctions = map[string]func(Call) []Value{
	"tobit":  func(c Call) []Value { return signed(c.bits(0)) },
	"bnot":   func(c Call) []Value { return signed(^c.bits(0)) },
	"bswap":  func(c Call) []Value { return signed(bits.ReverseBytes32(c.bits(0))) },
	"band":   func(c Call) []Value { return c.foldBits(func(a, b uint32) uint32 { return a & b }) },
	"bor":    func(c Call) []Value { return c.foldBits(func(a, b uint32) uint32 { return a | b }) },
	"bxor":   func(c Call) []Value { return c.foldBits(func(a, b uint32) uint32 { return a ^ b }) },
	"lshift": func(c Call) []Value { return signed(c.bits(0) << (c.bits(1) & 31)) },
	"rshift": func(c Call) []Value { return signed(c.bits(0) >> (c.bits(1) & 31)) },
	"arshift": func(c Call) []Value {
		return signed(uint32(int32(c.bits(0)) >> (c.bits(1) & 31)))
	},
	"rol": func(c Call) []Value { return signed(bits.RotateLeft32(c.bits(0), int(c.bits(1)&31))) },
	"ror": func(c Call) []Value { return signed(bits.RotateLeft32(c.bits(0), -int(c.bits(1)&31))) },
	"tohex": func(c Call) []Value {
		value := c.bits(0)
		digits := int64(8)
		verb := "%08x"
		if len(c.Args) > 1 {
			digits = int64(int32(c.bits(1)))
		}
		if digits < 0 {
			digits = -digits
			verb = "%08X"
		}
		return one(fmt.Sprintf(verb, value)[8-min(digits, 8):])
	},
}

// bits returns argument i, rounded to the nearest integer, modulo 2^32. Adding 2^52 + 2^51 moves the
// integer into the low bits of the mantissa. LuaBitOp does the same, so the results also agree for
// numbers beyond 2^51.
func (c Call) bits(i int) uint32 { return uint32(math.Float64bits(c.number(i) + (1<<52 + 1<<51))) }

func signed(b uint32) []Value { return one(float64(int32(b))) }

func (c Call) foldBits(f func(a, b uint32) uint32) []Value {
	result := c.bits(0)
	for i := len(c.Args) - 1; i > 0; i-- { // LuaBitOp reports the last invalid argument.
		result = f(result, c.bits(i))
	}
	return signed(result)
}

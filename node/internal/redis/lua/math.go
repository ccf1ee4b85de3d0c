package lua

import (
	"math"
	"math/rand/v2"
)

func mathLibrary() *Table {
	t := &Table{}
	for name, f := range map[string]func(float64) float64{
		"abs": math.Abs, "acos": math.Acos, "asin": math.Asin, "atan": math.Atan, "ceil": math.Ceil,
		"cos": math.Cos, "cosh": math.Cosh, "exp": math.Exp, "floor": math.Floor, "log": math.Log,
		"log10": log10, "sin": math.Sin, "sinh": math.Sinh, "sqrt": math.Sqrt, "tan": math.Tan,
		"tanh": math.Tanh,
		"deg":  func(x float64) float64 { return x / (math.Pi / 180) },
		"rad":  func(x float64) float64 { return x * (math.Pi / 180) },
	} {
		t.Set(name, Native(func(c Call) []Value { return one(f(c.number(0))) }))
	}
	for name, f := range map[string]func(x, y float64) float64{
		"atan2": math.Atan2, "fmod": math.Mod, "mod": math.Mod, "pow": math.Pow,
		"ldexp": func(x, y float64) float64 { return math.Ldexp(x, int(Integer(y))) },
	} {
		t.Set(name, Native(func(c Call) []Value {
			c.Work(10 * slowSteps) // math.Mod loops over the difference between the exponents.
			return one(f(c.number(0), c.number(1)))
		}))
	}
	for name, f := range map[string]func(Call) []Value{
		"frexp": func(c Call) []Value {
			fraction, exponent := math.Frexp(c.number(0))
			return []Value{fraction, float64(exponent)}
		},
		"modf": func(c Call) []Value {
			whole, fraction := math.Modf(c.number(0))
			if math.IsInf(whole, 0) {
				fraction = math.Copysign(0, whole) // as in C
			}
			return []Value{whole, fraction}
		},
		"max":    func(c Call) []Value { return c.extreme(1) },
		"min":    func(c Call) []Value { return c.extreme(-1) },
		"random": random, "randomseed": randomSeed,
	} {
		t.Set(name, Native(f))
	}
	t.Set("pi", math.Pi)
	t.Set("huge", math.Inf(1))
	t.Freeze()
	return t
}

// log10 is exact for powers of ten, unlike math.Log10. Scripts use it to count digits.
func log10(x float64) float64 {
	y := math.Log10(x)
	if n := math.Round(y); math.Abs(n) <= 308 && math.Pow10(int(n)) == x {
		return n
	}
	return y
}

// extreme returns the largest argument if sign is 1, and the smallest if it is -1.
func (c Call) extreme(sign float64) []Value {
	result := c.number(0)
	for i := 1; i < len(c.Args); i++ {
		if n := c.number(i); sign*n > sign*result {
			result = n
		}
	}
	return one(result)
}

func randomSeed(c Call) []Value {
	c.random = rand.New(rand.NewPCG(uint64(Integer(c.number(0))), 0))
	return nil
}

func random(c Call) []Value {
	if c.random == nil {
		c.random = rand.New(rand.NewPCG(c.Seed, 1))
	}
	r := c.random.Float64()
	low := 1.0
	high := 0.0
	switch len(c.Args) {
	case 0:
		return one(r)
	case 1:
		high = math.Trunc(c.number(0))
	case 2:
		low = math.Trunc(c.number(0))
		high = math.Trunc(c.number(1))
	default:
		c.Failf("wrong number of arguments")
	}
	if !(low <= high) {
		c.failArg(len(c.Args)-1, "interval is empty")
	}
	return one(math.Floor(r*(high-low+1)) + low)
}

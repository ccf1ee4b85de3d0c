package load

import (
	"math/rand/v2"
	"sync/atomic"
)

const (
	// keyDigits is the width of the number in a key.
	keyDigits = 9
	// MaxKeys is the number of keys under one prefix. Key numbers start at 0.
	MaxKeys = 1_000_000_000
)

// zipfExponent gives the hottest of 100,000 keys about a twelfth of all requests. Common benchmarks
// use 0.99, but math/rand requires an exponent above 1.
const zipfExponent = 1.01

// Keys is a key distribution. Each connection calls it once with its own random source, and then
// calls the returned function for the number of each key, which must be below MaxKeys.
type Keys func(*rand.Rand) func() uint64

// Sequence yields first, first+1 and so on, each exactly once across all connections. Loads that
// share a Sequence continue where the previous load stopped.
func Sequence(first uint64) Keys {
	var next atomic.Uint64
	next.Store(first)
	number := func() uint64 { return next.Add(1) - 1 }
	return func(*rand.Rand) func() uint64 { return number }
}

// Uniform selects among the first n keys with equal probability. n must be at least 1.
func Uniform(n uint64) Keys {
	return func(r *rand.Rand) func() uint64 {
		return func() uint64 { return r.Uint64N(n) }
	}
}

// Zipf selects among the first n keys so that a few are very hot. n must be at least 1.
func Zipf(n uint64) Keys {
	return func(r *rand.Rand) func() uint64 { return rand.NewZipf(r, zipfExponent, 1, n-1).Uint64 }
}

// KeyName returns the key with the given prefix and number.
func KeyName(prefix string, number uint64) string {
	digits := make([]byte, keyDigits)
	putDigits(digits, number)
	return prefix + string(digits)
}

// putDigits fills digits with the zero-padded, least significant digits of number.
func putDigits(digits []byte, number uint64) {
	for i := len(digits) - 1; i >= 0; i-- {
		digits[i] = '0' + byte(number%10)
		number /= 10
	}
}

// Value returns n pseudo-random letters and digits, which are the same on every call. They compress
// poorly and need no escaping in a form or a URL.
func Value(n int) []byte {
	const alphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	r := rand.New(rand.NewPCG(1, 2))
	value := make([]byte, n)
	for i := range value {
		value[i] = alphabet[r.IntN(len(alphabet))]
	}
	return value
}

package script

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// formatArgument formats a number that a script passes to a command.
func formatArgument(n float64) []byte {
	if n == 0 {
		return []byte("0") // also for -0
	}
	return formatDouble(n)
}

// formatDouble formats n as Redis does. Integers are written in full. Other numbers get the fewest
// digits that identify them, in scientific notation only if plain notation would need many zeros.
func formatDouble(n float64) []byte {
	if n != 0 && math.Abs(n) <= 1<<62 && n == math.Trunc(n) {
		return strconv.AppendInt(nil, int64(n), 10)
	}
	scientific := strconv.FormatFloat(n, 'e', -1, 64)
	mantissa, exponent, found := strings.Cut(scientific, "e")
	if !found {
		return []byte(strings.ToLower(strings.TrimPrefix(scientific, "+"))) // inf or nan
	}
	// The decimal exponents of the first and the last digit.
	first, _ := strconv.Atoi(exponent)
	last := first + 1 - len(strings.Trim(strings.Replace(mantissa, ".", "", 1), "-"))
	if last >= 0 && last <= 7 || last < 0 && (last > -7 || math.Abs(float64(first)) < 4) {
		return strconv.AppendFloat(nil, n, 'f', -1, 64)
	}
	return fmt.Appendf(nil, "%se%+d", mantissa, first)
}

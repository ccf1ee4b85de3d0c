package token

import (
	"strconv"
	"strings"
)

// ParseDatabaseRange parses the number of a database, or an ascending range such as "0-15".
func ParseDatabaseRange(text string) (first, last int, ok bool) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	low, lowErr := strconv.ParseUint(from, 10, 16)
	high, highErr := strconv.ParseUint(to, 10, 16)
	return int(low), int(high), lowErr == nil && highErr == nil && low <= high && high <= MaxDatabase
}

package text

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Plural returns one if n is 1, and many otherwise.
func Plural[N int | uint64](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// Count returns "1 copy" or "2 copies".
func Count[N int | uint64](n N, one, many string) string {
	return fmt.Sprintf("%d %s", n, Plural(n, one, many))
}

// Pluralize is [Count] for a noun whose plural ends with an added "s".
func Pluralize[N int | uint64](n N, noun string) string { return Count(n, noun, noun+"s") }

// Enumerate returns a phrase such as "a, b or c".
func Enumerate(words []string, conjunction string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " " + conjunction + " " + words[last]
}

// FormatRanges formats ascending numbers, for example as "0-8, 10, 11".
func FormatRanges(numbers []int) string {
	var ranges []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+n {
			n++
		}
		text := strconv.Itoa(numbers[0])
		if n > 2 {
			text += "-" + strconv.Itoa(numbers[n-1])
		} else {
			n = 1
		}
		ranges = append(ranges, text)
		numbers = numbers[n:]
	}
	return strings.Join(ranges, ", ")
}

// RangeArgument is like [FormatRanges], but returns one word for a command line.
func RangeArgument(numbers []int) string { return strings.ReplaceAll(FormatRanges(numbers), " ", "") }

// TTL formats a duration with at most two units, such as "4m 12s" or "3d 2h". Negative durations
// are "0s".
func TTL(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", max(d, 0)/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm %ds", d/time.Minute, d%time.Minute/time.Second)
	case d < day:
		return fmt.Sprintf("%dh %dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd %dh", d/day, d%day/time.Hour)
}

// Ago is like [TTL], but returns one word, such as "4m12s".
func Ago(d time.Duration) string { return strings.ReplaceAll(TTL(d), " ", "") }

// AgoSeconds is [Ago] for a number of seconds.
func AgoSeconds(seconds float64) string { return Ago(time.Duration(seconds * float64(time.Second))) }

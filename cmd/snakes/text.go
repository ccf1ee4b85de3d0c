package main

import (
	"fmt"
	"strconv"
	"strings"
)

// pluralize returns "1 key" or "n keys" for the noun "key".
func pluralize[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// printable replaces each unprintable character with a space, because text from a server may
// contain terminal control sequences.
func printable(text string) string {
	return strings.Map(func(c rune) rune {
		if strconv.IsPrint(c) {
			return c
		}
		return ' '
	}, text)
}

package cli

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// Printable replaces each unprintable character with a space, because text from a server may
// contain terminal control sequences.
func Printable(text string) string {
	return strings.Map(func(c rune) rune {
		if strconv.IsPrint(c) {
			return c
		}
		return ' '
	}, text)
}

// EncodeKey URL-encodes a key. Text that is already in canonical encoded form is returned
// unchanged. The node applies the same rule to its key parameter.
func EncodeKey(text string) string {
	if plain, err := url.PathUnescape(text); err == nil && client.EncodeKey(plain) == text {
		return text
	}
	return client.EncodeKey(text)
}

// SuggestLocal adds advice to the error of a backup or export that lacks a majority.
func SuggestLocal(err error) error {
	if errors.Is(err, client.ErrQuorum) || errors.Is(err, client.ErrNotReady) {
		return fmt.Errorf("%w\nIf the other members are lost, pass -r 1 to save the data of this node alone", err)
	}
	return err
}

// AlignColumns formats a table whose rows have their cells separated by tabs.
func AlignColumns(rows []string) string {
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(table, row)
	}
	_ = table.Flush() // writing to a strings.Builder does not fail
	return b.String()
}

// DescribeDatabases returns the start of a sentence, such as "database 9 is" or "databases 0-15 are".
func DescribeDatabases(numbers []int, singular, plural string) string {
	if len(numbers) == 1 {
		return fmt.Sprintf("database %d %s", numbers[0], singular)
	}
	return fmt.Sprintf("databases %s %s", text.FormatRanges(numbers), plural)
}

// DescribeSkippedLocks names the locks that a bulk operation has left alone. The keys must be URL-encoded.
func DescribeSkippedLocks(keys []string) string {
	return fmt.Sprintf("skipped %s: %s", text.Pluralize(len(keys), "lock"), Printable(strings.Join(keys, ", ")))
}

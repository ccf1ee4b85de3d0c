package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newKeysCommand() *cobra.Command {
	var level, delimiter string
	var limit int
	var long, values bool
	cmd := &cobra.Command{
		Use: "keys [PREFIX]", SuggestFor: []string{"ls", "list", "scan"}, Short: "List keys",
		Long: `Prints all keys, or those that start with PREFIX, one per line in byte order. Keys are fetched in
pages, so keys that are written or deleted during the listing may or may not appear.

With -l, each line also shows the write time, the size and any expiry time. With -o json, each page
is one line of JSON with the version, size and write time of each value.

With --delimiter /, it lists one level of a hierarchy. Keys that have another slash after PREFIX are
grouped into folders.

With --db, it lists one Redis database, and prints the keys without the number.`,
		Example: "  snakes keys user\n" +
			"  snakes keys -l | sort\n" +
			"  snakes keys | wc -l\n" +
			"  snakes keys user/ --delimiter /",
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 {
				return usageErrorf(cmd, "--limit %d must not be negative", limit)
			}
			if values && !r.wantsJSON() {
				return usageErrorf(cmd, "--values requires -o json")
			}
			span := client.Span{
				Prefix:    r.selection.prefixIn(args),
				Limit:     client.MaxPage,
				Values:    values,
				Delimiter: delimiter,
			}
			return r.withClient(cmd.Context(), func(c *client.Client) error {
				return r.listKeys(cmd.Context(), c, span, client.Level(level), limit, long)
			})
		},
	}
	cmd.Flags().IntVar(&limit, "limit", 0, "list at most this `NUMBER` of keys; 0 means all")
	cmd.Flags().BoolVarP(&long, "long", "l", false, "also print the write time, size and expiry time of each value")
	cmd.Flags().StringVar(&delimiter, "delimiter", "", "group keys into folders at this `TEXT`, such as /")
	cmd.Flags().BoolVar(&values, "values", false, "with -o json, include values of up to 1 MiB")
	addLevelFlag(cmd.Flags(), &level, "read-level", "r", "respond to a read")
	return cmd
}

// listKeys prints the pages from span on, at most limit keys and folders unless limit is 0.
// --timeout applies to each page.
func (r *remoteCommands) listKeys(
	ctx context.Context, c *client.Client, span client.Span, level client.Level, limit int, long bool,
) error {
	listed := 0
	for {
		if limit > 0 {
			span.Limit = min(limit-listed, client.MaxPage)
		}
		limited, cancel := r.withTimeout(ctx)
		page, err := c.Keys(limited, span, level)
		cancel()
		if err != nil {
			return err
		}
		if r.selection.isUnnumbered {
			if page, err = r.selection.filter(page); err != nil {
				return err
			}
		}
		if err := r.console().PrintResult(page.Body, formatKeys(page, long, r.selection.prefix)); err != nil {
			return err
		}
		listed += len(page.Keys) + len(page.Folders)
		if page.Next == "" || limit > 0 && listed >= limit {
			if listed == 0 && strings.Contains(span.Prefix, "*") {
				fmt.Fprintf(r.stderr, "no key starts with %s; PREFIX is not a pattern, so omit the *\n",
					cli.Printable(span.Prefix))
			}
			return nil
		}
		span.After = page.Next
	}
}

// formatKeys returns the keys and folders of a page, sorted by name, one per line, and without trim.
func formatKeys(page client.Page, long bool, trim string) string {
	type line struct{ name, text string }
	var lines []line
	for _, key := range page.Keys {
		text := strings.TrimPrefix(key.Key, trim)
		if long {
			text = fmt.Sprintf("%s %9d %s", key.Written.Format(time.RFC3339), key.Size, text)
		}
		if long && !key.Ends.IsZero() {
			text += " until " + key.Ends.Format(time.RFC3339)
		}
		lines = append(lines, line{key.Key, text})
	}
	for _, folder := range page.Folders {
		text := strings.TrimPrefix(folder, trim)
		if long {
			text = fmt.Sprintf("%*s %s", len(time.RFC3339)+5, "", text) // aligned with the keys
		}
		lines = append(lines, line{folder, text})
	}
	slices.SortFunc(lines, func(a, b line) int { return strings.Compare(a.name, b.name) })
	var text strings.Builder
	for _, l := range lines {
		text.WriteString(l.text + "\n")
	}
	return text.String()
}

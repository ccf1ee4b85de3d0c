package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newConflictsCommand() *cobra.Command {
	var pick, level string
	cmd := &cobra.Command{
		Use: "conflicts [KEY [--pick ETAG]]", Short: "List or resolve conflicting values",
		Long: `Lists the keys that have conflicting values. Each line shows when the conflict arose, the number of
losing values, and the key. With KEY, it shows all values of that key, starting with the current
one.

With --pick, the value with the given ETAG becomes the current value and the others are discarded.
Deletes that lost a conflict are listed too, and picking one deletes KEY. If the key has been
written in the meantime, nothing is changed and the exit code is 6.`,
		Example: "  snakes conflicts\n" +
			"  snakes conflicts cart\n" +
			"  snakes conflicts cart -o json | jq -r '.values[].value'\n" +
			"" +
			"  snakes conflicts cart --pick 18a4e2c07d1f9a00.0.9f3c2a1b00d4e5f6.1c",
		RunE: func(cmd *cobra.Command, args []string) error {
			picks := cmd.Flags().Changed("pick")
			if len(args) == 0 {
				if picks {
					return usageErrorf(cmd, "--pick requires a KEY")
				}
				return r.withClient(cmd.Context(), func(c *client.Client) error {
					return r.listConflicts(cmd.Context(), c)
				})
			}
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				all, err := c.Values(ctx, args[0])
				switch {
				case err != nil:
					return err
				case picks:
					receipt, err := c.Pick(ctx, all, quoteETag(pick), client.Level(level))
					return r.printWritten(args[0], receipt, err)
				}
				return r.console().PrintResult(all.Body, formatValues(all))
			})
		},
	}
	cmd.Flags().StringVar(&pick, "pick", "", "make the value with this `ETAG` the current one")
	addLevelFlag(cmd.Flags(), &level, "write-level", "w", "store a write")
	return cmd
}

// quoteETag returns an ETag in quotes, whether or not the user typed them.
func quoteETag(etag string) string { return `"` + strings.Trim(etag, `"`) + `"` }

// listConflicts prints all keys with conflicts, page by page. --timeout applies to each page.
func (r *remoteCommands) listConflicts(ctx context.Context, c *client.Client) error {
	for after := ""; ; {
		limited, cancel := r.withTimeout(ctx)
		page, err := c.Conflicts(limited, after, client.MaxPage)
		cancel()
		if err != nil {
			return err
		}
		var text strings.Builder
		for _, found := range page.Conflicts {
			fmt.Fprintf(&text, "%s %4d  %s\n", found.Since.Format(time.RFC3339), found.Lost, found.Key)
		}
		if err := r.console().PrintResult(page.Body, text.String()); err != nil {
			return err
		}
		if after = page.Next; after == "" {
			return nil
		}
	}
}

func formatValues(all client.Values) string {
	rows := []string{"ETAG\t\tWRITTEN\tNODE\tSIZE\tVALUE"}
	for _, v := range all.Values {
		state := "lost"
		if v.Current {
			state = "current"
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\t%d\t%s",
			strings.Trim(v.ETag, `"`), state, v.Written.Format(time.RFC3339), cmp.Or(v.Node, "-"), v.Size,
			excerptOf(v)))
	}
	return cli.AlignColumns(rows)
}

// maxExcerpt is how many characters of a value a table shows.
const maxExcerpt = 40

// excerptOf returns a one-line excerpt of a value, quoted if it has unprintable characters.
func excerptOf(v client.ConflictValue) string {
	value := v.Value()
	if v.Deleted {
		return "(deleted)"
	}
	if value == nil {
		return "(large)"
	}
	text := string(value.Data)
	if !utf8.ValidString(text) {
		return "(" + v.Type + ")"
	}
	if runes := []rune(text); len(runes) > maxExcerpt {
		text = string(runes[:maxExcerpt]) + "..."
	}
	return quoteUnprintable(text)
}

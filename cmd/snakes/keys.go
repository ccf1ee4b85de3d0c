package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newGetCommand() *cobra.Command {
	var level string
	ttl := timeOrWord{word: "none"}
	cmd := &cobra.Command{
		Use: "get KEY", Short: "Print the value of a key",
		Long: `Writes the value to standard output, byte for byte. On a terminal, a missing final newline is added.
Exits with 3 if the key does not exist.

With -o json, it prints one line with the value and its ETag, which you can pass to
'snakes put --if-match'.

With --at, it prints the value that the key had at that time; see 'snakes history'. It exits with 3
if the key did not exist then, and with 1 if the history does not cover that time.`,
		Example: "  snakes get greeting\n" +
			"  snakes get logo -r 1 > logo.png\n" +
			"  snakes get session42 --ttl 30m\n" +
			"  snakes get config/web/port --at 10m\n" +
			"  snakes get greeting -o json | jq -r .etag",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("at") {
				return r.getValueAt(cmd, args[0])
			}
			err := r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if cmd.Flags().Changed("ttl") {
					c = c.Session() // so that Get returns the renewed value or a newer one
					receipt, err := c.SetTTL(ctx, args[0], time.Duration(ttl.timeToLive), client.Condition{},
						client.Default)
					if err := r.console().WarnOfMissing(receipt, err); err != nil {
						return err
					}
				}
				return r.getValue(ctx, c, args[0], client.Level(level))
			})
			return suggestDatabase(err, args[0])
		},
	}
	addLevelFlag(cmd.Flags(), &level, "read-level", "r", "respond to a read")
	cmd.Flags().Var(&ttl, "ttl", "also set the TTL of the key, such as 30m; none removes the TTL (default: no change)")
	cmd.Flags().String("at", "",
		"print the value at this `TIME`, such as 2026-01-31T14:30Z, or 10m for ten minutes ago")
	return cmd
}

// suggestDatabase adds the name of the corresponding Redis key to the error for a missing key that has no database
// number. It does not look that key up, because the request could be outside the scope of the token.
func suggestDatabase(err error, key string) error {
	hasNumber := strings.HasPrefix(strings.TrimLeft(key, "0123456789"), "/")
	if !errors.Is(err, client.ErrNotFound) || hasNumber {
		return err
	}
	hint := fmt.Sprintf("For a Redis key, add the database number, as in %q.", "0/"+key)
	return fmt.Errorf("%w\n%s", err, hint)
}

func (r *remoteCommands) getValue(ctx context.Context, c *client.Client, key string, level client.Level) error {
	value, receipt, err := c.Get(ctx, key, level)
	if err != nil {
		return err
	}
	if r.wantsJSON() {
		return r.printVersion(key, receipt, &value)
	}
	return r.printValue(value)
}

func (r *remoteCommands) printValue(value client.Value) error {
	if n := len(value.Data); n > 0 && value.Data[n-1] != '\n' && cli.IsTerminal(r.stdout) {
		value.Data = append(value.Data, '\n') // so that the prompt of the shell starts a new line
	}
	return r.console().Print(value.Data)
}

func (r *remoteCommands) newPutCommand() *cobra.Command {
	var level, contentType string
	var condition client.Condition
	ttl := timeOrWord{word: "keep", means: client.KeepTTL}
	cmd := &cobra.Command{
		Use: "put KEY [VALUE|-]", SuggestFor: []string{"set"}, Short: "Store a value under a key",
		Long: `Stores VALUE under KEY, replacing any existing value. Put "--" before a VALUE that starts with a
dash.

If VALUE is "-" or omitted, the value is read from standard input, up to 256 MiB, before anything is
sent. Empty input is only accepted with "-", so that an unset variable in a script cannot erase a
value.

--if-match and --if-absent make the write conditional (compare-and-swap). If the condition fails,
nothing is written and the exit code is 6. With --ttl keep, a missing key is not created and the
exit code is 3.

With -o json, it prints one line with the ETag of the new value.`,
		Example: `  snakes put greeting "hello there"
  snakes put session42 token --ttl 30m
  snakes put session42 other --ttl keep
  snakes put leader "$(hostname)" --if-absent
  snakes put logo --content-type image/png < logo.png
  snakes put temperature -- -5`,
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := r.readValue(cmd.Context(), args[1:])
			if err != nil {
				return err
			}
			value := client.Value{Data: data, ContentType: contentType, TTL: time.Duration(ttl.timeToLive)}
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				receipt, err := c.PutIf(ctx, args[0], value, condition, client.Level(level))
				return r.printWritten(args[0], receipt, err)
			})
		},
	}
	cmd.Flags().StringVar(&contentType, "content-type", "",
		"media `TYPE` to return with the value (default text/plain; charset=utf-8)")
	cmd.Flags().Var(&ttl, "ttl",
		"TTL of the value, such as 90s, 30m, 12h or 7d; keep preserves the current expiry time (default: no TTL)")
	addLevelFlag(cmd.Flags(), &level, "write-level", "w", "store a write")
	addMatchFlag(cmd.Flags(), &condition)
	cmd.Flags().BoolVar(&condition.Absent, "if-absent", false, "write only if the key does not exist")
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return cli.NewUsageError(
			describeFlagError(err),
			suggestFlag(cmd, err)+` Put "--" before a VALUE that starts with a dash.`,
		)
	})
	return cmd
}

// readValue returns the VALUE argument, or reads the value from standard input. args holds the
// arguments after the key.
func (r *remoteCommands) readValue(ctx context.Context, args []string) ([]byte, error) {
	if len(args) > 0 && args[0] != "-" {
		return []byte(args[0]), nil
	}
	if cli.IsTerminal(r.stdin) {
		fmt.Fprintln(r.stderr,
			"Reading the value from standard input. Press Ctrl-D on an empty line to finish, or Ctrl-C to cancel.")
	}
	data, err := readInput(ctx, r.stdin, "standard input", client.DefaultMaxValue)
	if err == nil && len(data) == 0 && len(args) == 0 {
		return nil, cli.NewUsageError(
			"nothing was written: no VALUE was given and standard input is empty",
			"To store an empty value: snakes put KEY ''",
		)
	}
	return data, err
}

func addMatchFlag(f *pflag.FlagSet, condition *client.Condition) {
	f.StringVar(&condition.ETag, "if-match", "",
		"proceed only if the value still has this `ETAG`, as printed by 'snakes get -o json'")
}

// addLevelFlag adds a consistency level flag. what completes "how many members must" in its help.
func addLevelFlag(f *pflag.FlagSet, level *string, name, short, what string) {
	f.StringVarP(level, name, short, "",
		"consistency level, or how many members must "+what+
			": a `NUMBER`, one, quorum or all (default: 3 if available, and at least a majority)")
}

// printWritten reports the result of a write: with -o json the new version of the key, and on
// standard error the members that did not take part. It returns err if the write failed.
func (r *remoteCommands) printWritten(key string, receipt client.Receipt, err error) error {
	if err := r.console().WarnOfMissing(receipt, err); err != nil || !r.wantsJSON() {
		return err
	}
	return r.printVersion(key, receipt, nil)
}

// printVersion prints the version of a key as JSON, and its value unless that is nil. The field
// names match those of key listings.
func (r *remoteCommands) printVersion(key string, receipt client.Receipt, value *client.Value) error {
	return r.console().PrintJSON(struct {
		Key     string    `json:"key"`
		ETag    string    `json:"etag"`
		Written time.Time `json:"written,omitzero"`
		Ends    time.Time `json:"ends,omitzero"`
		client.Content
	}{key, receipt.ETag, receipt.Modified, receipt.Ends, client.ContentOf(value)})
}

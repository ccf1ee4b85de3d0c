package main

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newAddCommand() *cobra.Command {
	var level string
	var ttl timeToLive
	cmd := &cobra.Command{
		Use: "add KEY [N]", SuggestFor: []string{"incr", "increment", "count"}, Short: "Atomically add to a counter",
		Long: `Atomically adds N to the integer stored under KEY and prints the result. N defaults to 1 and may be
negative. A missing key counts as 0. Concurrent additions are all counted, whichever nodes they are
sent to.

An addition is never applied twice. If the response is lost, the command reports that the outcome is
unknown.`,
		Example: "  snakes add visits\n" +
			"  snakes add stock -5\n" +
			"  snakes add logins-ann --ttl 60s    # count logins per minute",
		RunE: func(cmd *cobra.Command, args []string) error {
			n := int64(1)
			if len(args) > 1 {
				var err error
				if n, err = strconv.ParseInt(strings.Replace(args[1], minus, "-", 1), 10, 64); err != nil {
					return usageErrorf(cmd, "%q is not a 64-bit integer", args[1])
				}
			}
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				sum, receipt, err := c.Add(ctx, args[0], n, time.Duration(ttl), client.Level(level))
				if err := r.console().WarnOfMissing(receipt, err); err != nil {
					return err
				}
				if r.wantsJSON() {
					return r.console().PrintJSON(struct {
						Key   string    `json:"key"`
						Value int64     `json:"value"`
						Ends  time.Time `json:"ends,omitzero"`
					}{args[0], sum, receipt.Ends})
				}
				return r.console().Print(fmt.Appendln(nil, sum))
			})
		},
	}
	cmd.Flags().Var(&ttl, "ttl", "TTL to set if the counter does not have one yet, such as 60s (default: no TTL)")
	addLevelFlag(cmd.Flags(), &level, "write-level", "w", "store a write")
	return cmd
}

// minus is the Unicode minus sign. Unlike a hyphen, it does not start a flag.
const minus = "\u2212"

var negative = regexp.MustCompile("^-[0-9]+$")

// protectNegatives returns a copy of args in which the negative numbers of 'snakes add' start with
// minus, so that pflag does not parse them as flags.
func protectNegatives(root *cobra.Command, args []string) []string {
	args = append([]string{}, args...) // cobra replaces nil with os.Args
	if cmd, _, err := root.Find(args); err == nil && cmd.CommandPath() == "snakes add" {
		for i, arg := range args {
			if negative.MatchString(arg) && args[i-1] != cmd.Name() { // a number in the KEY position is left alone
				args[i] = minus + arg[1:]
			}
		}
	}
	return args
}

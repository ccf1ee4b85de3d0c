package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newInspectCommand() *cobra.Command {
	return &cobra.Command{
		Use: "inspect KEY", Short: "Show each member's copy of a key",
		Long: "Shows each member's copy of a key and which version wins. " +
			"Exits with 0 even if no member has the key.",
		Example: "  snakes inspect greeting\n  snakes inspect greeting -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if r.wantsJSON() {
					return r.printResponse(ctx, c, "/-/inspect/"+args[0])
				}
				found, err := c.Inspect(ctx, args[0])
				if err != nil {
					return err
				}
				return r.console().Print(formatInspection(found))
			})
		},
	}
}

func formatInspection(found client.Inspection) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "key %s: winner %s", found.Key, cmp.Or(found.Winner, "none"))
	if found.Why != "" {
		fmt.Fprintf(&b, ", %s", found.Why)
	}
	b.WriteString("\n")
	rows := []string{"NAME\tSTATE\tWINS\tVERSION\tSIZE\tCHECKSUM\tID\tERROR"}
	for _, replica := range found.Replicas {
		wins := ""
		size := ""
		if found.Winner != "" && replica.Version == found.Winner {
			wins = "yes"
		}
		if replica.State == "present" {
			size = fmt.Sprint(replica.Size)
		}
		cells := []string{
			replica.Name, replica.State, wins, replica.Version, size, replica.Checksum, replica.ID, replica.Error,
		}
		for i, cell := range cells {
			cells[i] = cmp.Or(cell, "-")
		}
		rows = append(rows, strings.Join(cells, "\t"))
	}
	return append(b.Bytes(), cli.AlignColumns(rows)...)
}

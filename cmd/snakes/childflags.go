package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/text"
)

// checkChildFlags rejects a command line of lock or watch that has a flag or "--" after the start of COMMAND, and no
// "--" before it. It must run before cobra, which would take the -n out of 'snakes lock x make -n clean'.
func checkChildFlags(root *cobra.Command, args []string) (*cobra.Command, error) {
	cmd, _, err := root.Find(args)
	if err != nil || !strings.Contains(cmd.Use, "[-- COMMAND") {
		return cmd, nil
	}
	start := findChild(cmd, args)
	i := slices.IndexFunc(args[start:], func(arg string) bool { return len(arg) > 1 && arg[0] == '-' })
	if i < 0 {
		return cmd, nil
	}
	line := root.Name()
	for _, arg := range slices.Insert(slices.Clone(args), start, "--") {
		line += " " + text.Quote(arg)
	}
	return cmd, cli.NewUsageError(
		fmt.Sprintf("%q follows the COMMAND %q, so it could belong to either program", args[start+i], args[start]),
		fmt.Sprintf("Put \"--\" before a COMMAND that has flags, and the flags of '%s' before \"--\":\n  %s",
			cmd.CommandPath(), cli.Printable(line)))
}

// findChild returns the index of COMMAND in args. It returns len(args) if there is no COMMAND, or if "--" or an
// invalid flag precedes it.
func findChild(cmd *cobra.Command, args []string) int {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.SetNormalizeFunc(normalizeFlagName)
	flags.SetInterspersed(false)
	flags.AddFlagSet(cmd.Flags())
	flags.AddFlagSet(cmd.InheritedFlags())
	own := args[:slices.Index(append(slices.Clip(args), "--"), "--")]
	words := 2 // the subcommand, and its NAME or PREFIX
	if slices.ContainsFunc(own, func(arg string) bool { return strings.HasPrefix(arg+"=", "--key=") }) {
		words = 1
	}
	for rest := own; ; rest = flags.Args()[1:] {
		if flags.ParseAll(rest, func(*pflag.Flag, string) error { return nil }) != nil || flags.NArg() == 0 {
			return len(args)
		}
		if words == 0 {
			return len(own) - flags.NArg()
		}
		words--
	}
}

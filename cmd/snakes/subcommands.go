package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// addSubcommands makes parent a command that only selects one of subcommands, whose flags must be
// complete.
//
// A flag may precede the subcommand, as in 'snakes db --atomic create 9'. cobra assumes that an unknown
// flag takes the next argument as its value, so parent gets a hidden copy of each flag.
func addSubcommands(parent *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	var names []string
	for _, sub := range subcommands {
		names = append(names, sub.Name())
		sub.DisableFlagsInUseLine = true
		sub.ValidArgsFunction = cobra.NoFileCompletions
		sub.Flags().VisitAll(func(flag *pflag.Flag) {
			if parent.Flags().Lookup(flag.Name) == nil {
				hidden := *flag
				hidden.Hidden = true
				parent.Flags().AddFlag(&hidden)
			}
		})
	}
	parent.AddCommand(subcommands...)
	parent.InitDefaultHelpFlag()
	parent.Args = cobra.ArbitraryArgs
	parent.RunE = func(cmd *cobra.Command, _ []string) error {
		// The argument is not repeated, because it may be a token.
		return usageErrorf(cmd, "the first argument must be %s", enumerate(names, "or"))
	}
	return parent
}

// moveSubcommandBeforeDashes turns 'token -- add NAME' into 'token add -- NAME', because cobra looks for
// no subcommand after "--".
func moveSubcommandBeforeDashes(root *cobra.Command, args []string) []string {
	parent, _, err := root.Find(args)
	if err != nil || parent == root {
		return args
	}
	for i := 1; i < len(args); i++ {
		if args[i-1] != "--" {
			continue
		}
		moved := slices.Concat(args[:i-1], []string{args[i], "--"}, args[i+1:])
		if sub, _, err := root.Find(moved); err == nil && sub.Parent() == parent {
			return moved
		}
	}
	return args
}

// describeSiblingFlag names the other subcommands that have a flag which cmd lacks. It returns "" if
// there are none, or if cmd is not a subcommand.
func describeSiblingFlag(cmd *cobra.Command, name string) string {
	if !cmd.HasParent() || !cmd.Parent().HasParent() {
		return ""
	}
	var owners []string
	for _, sibling := range cmd.Parent().Commands() {
		if sibling.Flags().Lookup(name) != nil {
			owners = append(owners, "'"+sibling.CommandPath()+"'")
		}
	}
	if owners == nil {
		return ""
	}
	return fmt.Sprintf("--%s only applies to %s", name, enumerate(owners, "and"))
}

// enumerate returns a phrase such as "a, b or c". words must not be empty.
func enumerate(words []string, conjunction string) string {
	last := len(words) - 1
	if last == 0 {
		return words[0]
	}
	return strings.Join(words[:last], ", ") + " " + conjunction + " " + words[last]
}

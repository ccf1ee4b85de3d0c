package main

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var shells = []string{"bash", "zsh", "fish", "powershell"}

func (r *remoteCommands) newCompletionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "completion " + strings.Join(shells, "|"), Short: "Generate a shell completion script",
		Long: `Prints a script that completes commands, flags and flag values in the given shell. The script calls
snakes each time you press Tab, so it does not need to be regenerated after an upgrade.`,
		Example: `  source <(snakes completion bash)
  snakes completion bash > /etc/bash_completion.d/snakes
  snakes completion zsh > "${fpath[1]}/_snakes"
  snakes completion fish > ~/.config/fish/completions/snakes.fish
  snakes completion powershell | Out-String | Invoke-Expression`,
		Args: checkArguments("SHELL"), ValidArgs: shells, Annotations: localCommand,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch args[0] {
			case "bash":
				return cmd.Root().GenBashCompletionV2(r.stdout, true)
			case "zsh":
				return cmd.Root().GenZshCompletion(r.stdout)
			case "fish":
				return cmd.Root().GenFishCompletion(r.stdout, true)
			case "powershell":
				return cmd.Root().GenPowerShellCompletionWithDesc(r.stdout)
			}
			return usageErrorf(cmd, "unsupported shell %q; supported shells are %s",
				args[0], strings.Join(shells, ", "))
		},
	}
}

// completeFlagValues registers shell completions for the enumerated flags of cmd and its
// subcommands.
func completeFlagValues(cmd *cobra.Command) {
	known := map[string][]string{
		"read-level":  {"one", "quorum", "all"},
		"write-level": {"one", "quorum", "all"},
		"wait":        {"ready", "alive="},
	}
	register := func(flag *pflag.Flag) {
		words := known[flag.Name]
		value := flag.Value
		if o, ok := value.(*once); ok {
			value = o.Value
		}
		if c, ok := value.(*choice); ok {
			words = c.words
		}
		if words != nil {
			// Registration fails only if the flag is already registered.
			complete := cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
			_ = cmd.RegisterFlagCompletionFunc(flag.Name, complete)
		}
	}
	cmd.Flags().VisitAll(register)
	cmd.PersistentFlags().VisitAll(register)
	for _, child := range cmd.Commands() {
		completeFlagValues(child)
	}
}

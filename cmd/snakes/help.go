package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandGroups arranges the commands in the root help by task, with the most common first.
// A test fails if a command is missing.
var commandGroups = []struct{ title, names string }{
	{"Keys", "get put delete keys add watch lock"},
	{"Cluster", "status members events drain undrain leave forget recover db"},
	{"Pub/sub", "publish subscribe"},
	{"History", "history rollback"},
	{"Backup, import and export", "backup backups verify restore import export"},
	{"Diagnostics", "healthy top inspect conflicts check bench"},
	{"Other", "demo secret token completion man version"},
}

// helpWidth is the column at which the descriptions of flags wrap.
const helpWidth = 100

// commonFlags are the flags of a node that most nodes need.
var commonFlags = strings.Fields("port data join replica secret-file token-file name")

// Annotations of the root command that hold sections of its help.
const (
	commandList    = "commands"
	commonFlagList = "common flags"
	otherFlagList  = "other flags"
)

// describeRoot sets the help of root, with its commands and flags in groups. It must be called
// after all commands and flags have been added.
func describeRoot(root *cobra.Command) {
	common := pflag.NewFlagSet("common", pflag.ContinueOnError)
	others := pflag.NewFlagSet("others", pflag.ContinueOnError)
	common.SortFlags = false
	for _, name := range commonFlags {
		common.AddFlag(nodeFlag(root, name))
	}
	root.InitDefaultHelpFlag()
	root.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
		if !slices.Contains(commonFlags, flag.Name) {
			others.AddFlag(flag)
		}
	})
	root.Annotations = map[string]string{
		commandList:    listCommands(root),
		commonFlagList: listFlags(common),
		otherFlagList:  listFlags(others),
	}
	root.SetUsageTemplate(usageTemplate)
}

func init() { cobra.AddTemplateFunc("listFlags", listFlags) }

// listFlags returns the help of flags, with "--replica" instead of pflag's "--replica[=true|false]".
func listFlags(flags *pflag.FlagSet) string {
	listed := pflag.NewFlagSet("listed", pflag.ContinueOnError)
	listed.SortFlags = false
	flags.VisitAll(func(flag *pflag.Flag) {
		copied := *flag
		if flag.Value.Type() == "bool" {
			copied.Value = struct{ pflag.Value }{flag.Value} // hides the method IsBoolFlag
		}
		listed.AddFlag(&copied)
	})
	return listed.FlagUsagesWrapped(helpWidth)
}

// nodeFlag returns a flag of root for the help of a node. Only --token-file is described differently
// for clients.
func nodeFlag(root *cobra.Command, name string) *pflag.Flag {
	flag := *root.Flag(name)
	if name == "token-file" {
		flag.Usage = "`FILE` with the tokens that the node accepts; requires --secret-file; reloaded when it changes"
	}
	return &flag
}

// listCommands lists the commands of root by group, one per line.
func listCommands(root *cobra.Command) string {
	var b strings.Builder
	for _, group := range commandGroups {
		fmt.Fprintf(&b, "\n%s:\n", group.title)
		for name := range strings.FieldsSeq(group.names) {
			if cmd, _, err := root.Find([]string{name}); err == nil && cmd != root {
				fmt.Fprintf(&b, "  %-11s %s\n", name, cmd.Short)
			}
		}
	}
	return strings.TrimSpace(b.String())
}

// rejectUnknownHelpTopics makes 'snakes help NAME' fail if there is no such command. cobra would
// show the help of root.
func rejectUnknownHelpTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"}) // exists since the line above
	help.Args = func(_ *cobra.Command, args []string) error {
		if found, _, err := root.Find(args); len(args) == 0 || err == nil && found != root {
			return nil
		}
		return unknownCommandError(root, args[0])
	}
}

// usageTemplate matches cobra's template, except for the root command. Its help shows the commands
// before the examples, and divides the flags into common node flags, other node flags and client
// flags.
const usageTemplate = `Usage:
{{- if .HasParent}}
  {{.UseLine}}
{{- if .HasExample}}

Examples:
{{.Example}}
{{- end}}
{{- if .HasAvailableSubCommands}}

Commands:
{{- range .Commands}}{{if .IsAvailableCommand}}
  {{rpad .Name .NamePadding}} {{.Short}}
{{- end}}{{end}}
{{- end}}
{{- if .HasAvailableLocalFlags}}

Flags:
{{listFlags .LocalFlags | trimTrailingWhitespaces}}
{{- end}}
{{- if and .HasAvailableInheritedFlags (not .Annotations)}}

Client flags:
{{listFlags .InheritedFlags | trimTrailingWhitespaces}}
{{- end}}
{{- else}}
  snakes [flags]            run a node
  snakes COMMAND [flags]    run a command; see 'snakes COMMAND --help'

{{index .Annotations "commands"}}

Examples:
{{.Example}}

Common node flags (every node flag has an environment variable, such as SNAKES_SECRET_FILE):
{{index .Annotations "common flags" | trimTrailingWhitespaces}}

Other node flags:
{{index .Annotations "other flags" | trimTrailingWhitespaces}}

Client flags:
{{listFlags .PersistentFlags | trimTrailingWhitespaces}}
{{- end}}
`

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/test/support/reference"
)

func TestReferencePageIsCurrent(t *testing.T) {
	root := everyCommand(t)["snakes"]
	nodeFlags := root.LocalNonPersistentFlags()
	nodeFlags.AddFlag(nodeFlag(root, "token-file"))
	codes := reference.Header("Code", "Meaning")
	for line := range strings.Lines(exitStatus) {
		code, meaning, _ := strings.Cut(line, "  ")
		codes += reference.Row(code, reference.Sentence(meaning))
	}
	reference.Check(t, "../../node/docs/reference/cli.md", map[string]string{
		"node flags": flagTable(nodeFlags),
		"commands":   commandIndex(t, root),
		"exit codes": codes,
	})
}

func TestEveryExitCodeIsDocumented(t *testing.T) {
	for _, row := range exitCodes {
		if !strings.Contains(exitStatus, fmt.Sprintf("\n%d  ", row.code)) {
			t.Errorf("exitStatus lacks the code %d", row.code)
		}
	}
}

func flagTable(flags *pflag.FlagSet) string {
	table := reference.Header("Flag", "Meaning")
	flags.VisitAll(func(flag *pflag.Flag) {
		if flag.Hidden || flag.Name == "help" {
			return
		}
		names, value, usage := describeFlag(flag)
		syntax := reference.Code(strings.TrimSpace(names + " " + value))
		if value != "" && flag.NoOptDefVal != "" {
			syntax = reference.Code(names + "[=" + value + "]")
		}
		table += reference.Row(syntax, reference.Sentence(usage))
	})
	return table
}

// commandIndex returns a table of the commands, in the order of the root help.
func commandIndex(t *testing.T, root *cobra.Command) string {
	table := reference.Header("Command", "Purpose")
	for _, group := range commandGroups {
		for name := range strings.FieldsSeq(group.names) {
			cmd, _, err := root.Find([]string{name})
			if err != nil {
				t.Fatal(err)
			}
			table += reference.Row(reference.Code(append([]string{name}, cmd.Aliases...)...), reference.Sentence(cmd.Short))
		}
	}
	for _, cmd := range root.Commands() {
		if cmd.IsAvailableCommand() && !strings.Contains(table, "| "+reference.Code(cmd.Name())) {
			t.Errorf("commandGroups lacks the command %s", cmd.Name())
		}
	}
	return table
}

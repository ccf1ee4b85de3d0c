package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/test/reference"
)

func TestReferencePageIsCurrent(t *testing.T) {
	root := everyCommand(t)["snakes"]
	nodeFlags := root.LocalNonPersistentFlags()
	nodeFlags.AddFlag(root.Flag("token-file"))
	codes := reference.Header("Code", "Meaning")
	for line := range strings.Lines(exitStatus) {
		code, meaning, _ := strings.Cut(line, "  ")
		codes += reference.Row(code, reference.Sentence(meaning))
	}
	shared := sharedFlags(root)
	reference.Check(t, "../../node/docs/reference/cli.md", map[string]string{
		"node flags":   flagTable(visibleFlags(nodeFlags)),
		"client flags": flagTable(visibleFlags(root.PersistentFlags())),
		"shared flags": flagTable(shared),
		"commands":     commandSections(root, shared),
		"exit codes":   codes,
	})
}

func TestEveryExitCodeIsDocumented(t *testing.T) {
	for _, row := range exitCodes {
		if !strings.Contains(exitStatus, fmt.Sprintf("\n%d  ", row.code)) {
			t.Errorf("exitStatus lacks the code %d", row.code)
		}
	}
}

// flagRow is the description of a flag in Markdown.
type flagRow struct{ name, syntax, meaning string }

func visibleFlags(flags *pflag.FlagSet) (rows []flagRow) {
	flags.VisitAll(func(flag *pflag.Flag) {
		if flag.Hidden || flag.Name == "help" {
			return
		}
		names, value, usage := describeFlag(flag)
		syntax := reference.Code(strings.TrimSpace(names + " " + value))
		if value != "" && flag.NoOptDefVal != "" {
			syntax = reference.Code(names + "[=" + value + "]")
		}
		rows = append(rows, flagRow{"--" + flag.Name, syntax, reference.Sentence(usage)})
	})
	return rows
}

func flagTable(rows []flagRow) string {
	table := reference.Header("Flag", "Meaning")
	for _, row := range rows {
		table += reference.Row(row.syntax, row.meaning)
	}
	return table
}

// sharedFlags returns the flags that at least three commands describe in the same words.
func sharedFlags(root *cobra.Command) (shared []flagRow) {
	uses := make(map[flagRow]int)
	for _, cmd := range visibleCommands(root)[1:] {
		for _, row := range visibleFlags(cmd.LocalFlags()) {
			uses[row]++
			if uses[row] == 3 {
				shared = append(shared, row)
			}
		}
	}
	return shared
}

// commandSections returns an index by task, followed by a section for each command.
func commandSections(root *cobra.Command, shared []flagRow) string {
	var b strings.Builder
	b.WriteString(reference.Header("Task", "Commands"))
	for _, group := range commandGroups {
		var links []string
		for name := range strings.FieldsSeq(group.names) {
			links = append(links, fmt.Sprintf("[%s](#snakes-%[1]s)", name))
		}
		b.WriteString(reference.Row(group.title, strings.Join(links, ", ")))
	}
	for _, cmd := range visibleCommands(root)[1:] {
		fmt.Fprintf(&b, "\n### %s\n\n`%s`\n\n%s", cmd.CommandPath(), cmd.UseLine(), reference.Sentence(cmd.Short))
		if len(cmd.Aliases) > 0 {
			fmt.Fprintf(&b, " Alias: %s.", reference.Code(cmd.Aliases...))
		}
		var own []flagRow
		var sharedNames []string
		for _, row := range visibleFlags(cmd.LocalFlags()) {
			if slices.Contains(shared, row) {
				sharedNames = append(sharedNames, row.name)
			} else {
				own = append(own, row)
			}
		}
		if sharedNames != nil {
			fmt.Fprintf(&b, " [Shared flags](#shared-flags): %s.", reference.Code(sharedNames...))
		}
		b.WriteString("\n")
		if own != nil {
			b.WriteString("\n" + flagTable(own))
		}
	}
	return b.String()
}

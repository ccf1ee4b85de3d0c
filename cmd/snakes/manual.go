package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func (r *remoteCommands) newManCommand() *cobra.Command {
	return &cobra.Command{
		Use: "man DIRECTORY", Short: "Generate man pages",
		Long: `Writes a man page for each command (snakes.1, snakes-get.1 and so on) to DIRECTORY. It creates the
directory if necessary and overwrites existing pages.`,
		Example:     "  snakes man /usr/local/share/man/man1\n  snakes man . && man ./snakes-status.1",
		Annotations: localCommand,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			for _, one := range visibleCommands(cmd.Root()) {
				name := filepath.Join(args[0], pageName(one)+".1")
				if err := os.WriteFile(name, formatPage(one), 0o644); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// visibleCommands returns root and all its subcommands that are not hidden.
func visibleCommands(root *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{root}
	for _, cmd := range root.Commands() {
		if cmd.IsAvailableCommand() {
			all = append(all, visibleCommands(cmd)...)
		}
	}
	return all
}

func pageName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// exitStatus lists the exit codes for the man pages and the command-line reference.
const exitStatus = `0  success
1  an error that is not listed below, including a missing file and an invalid backup or import file
2  invalid command line, environment, secret file or token file
3  the key does not exist
4  no quorum, or the node is not ready
5  no server responded in time
6  the condition of a conditional request failed
7  a lock was not acquired in time, or was lost
8  'snakes check' found a violation of the guarantees
126  the command of 'snakes lock' or 'snakes watch' is not executable
127  the command of 'snakes lock' or 'snakes watch' was not found
130  interrupted
134  the process crashed (SIGABRT)`

// formatPage returns the manual page of cmd, in the format of man(7).
func formatPage(cmd *cobra.Command) []byte {
	var b bytes.Buffer
	name := pageName(cmd)
	fmt.Fprintf(&b, ".TH %s 1 \"\" %s \"snakes\"\n",
		quoteRoff(strings.ToUpper(name)), quoteRoff("snakes "+releaseName()))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", escapeRoff(name), escapeRoff(strings.ToLower(cmd.Short[:1])+cmd.Short[1:]))
	b.WriteString(".SH SYNOPSIS\n")
	if cmd.HasParent() {
		fmt.Fprintf(&b, ".B %s\n", escapeRoff(cmd.UseLine()))
	} else {
		fmt.Fprintf(&b, ".B snakes\n[flags]\n.br\n.B snakes\n.I COMMAND\n[flags]\n")
	}
	fmt.Fprintf(&b, ".SH DESCRIPTION\n%s", formatParagraphs(cmd.Long))
	fmt.Fprintf(&b, ".SH EXAMPLES\n.nf\n%s\n.fi\n", escapeRoff(cmd.Example))
	writeOptions(&b, "OPTIONS", cmd.NonInheritedFlags())
	if cmd.Annotations == nil && cmd.HasParent() {
		writeOptions(&b, "CLIENT OPTIONS", cmd.InheritedFlags())
	}
	b.WriteString(".SH EXIT STATUS\n")
	for line := range strings.SplitSeq(exitStatus, "\n") {
		code, meaning, _ := strings.Cut(line, "  ")
		fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", code, escapeRoff(meaning))
	}
	var related []string
	for _, other := range visibleCommands(cmd.Root()) {
		if other == cmd.Parent() || other.Parent() == cmd {
			related = append(related, fmt.Sprintf(".BR %s (1)", escapeRoff(pageName(other))))
		}
	}
	fmt.Fprintf(&b, ".SH SEE ALSO\n%s\n", strings.Join(related, ",\n"))
	return b.Bytes()
}

// writeOptions writes a section that lists flags, if there are any.
func writeOptions(b *bytes.Buffer, title string, flags *pflag.FlagSet) {
	if !flags.HasAvailableFlags() {
		return
	}
	fmt.Fprintf(b, ".SH %s\n", title)
	flags.VisitAll(func(flag *pflag.Flag) {
		if flag.Hidden {
			return
		}
		names, value, usage := describeFlag(flag)
		fmt.Fprintf(b, ".TP\n\\fB%s\\fR \\fI%s\\fR\n%s\n", escapeRoff(names), escapeRoff(value), escapeRoff(usage))
	})
}

// describeFlag returns the spellings of a flag, the placeholder for its value, and its description
// with the default.
func describeFlag(flag *pflag.Flag) (names, value, usage string) {
	value, usage = pflag.UnquoteUsage(flag)
	names = "--" + flag.Name
	if flag.Shorthand != "" {
		names = "-" + flag.Shorthand + ", " + names
	}
	switch flag.DefValue {
	case "", "false", "0", "0s", "[]":
	default:
		usage += " (default " + flag.DefValue + ")"
	}
	return names, value, usage
}

// formatParagraphs formats text whose paragraphs are separated by empty lines. It keeps the line
// breaks of indented lines.
func formatParagraphs(text string) string {
	var b strings.Builder
	indented := false
	for line := range strings.SplitSeq(text, "\n") {
		if is := strings.HasPrefix(line, " "); is != indented {
			indented = is
			if indented {
				b.WriteString(".nf\n")
			} else {
				b.WriteString(".fi\n")
			}
		}
		if line == "" {
			b.WriteString(".PP\n")
			continue
		}
		b.WriteString(escapeRoff(line) + "\n")
	}
	if indented {
		b.WriteString(".fi\n")
	}
	return b.String()
}

// escapeRoff escapes text so that roff interprets no commands in it, and so that dashes can be
// copied from the page.
func escapeRoff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'") {
			lines[i] = `\&` + line
		}
	}
	return strings.Join(lines, "\n")
}

// quoteRoff returns text as one argument of a macro.
func quoteRoff(text string) string {
	return `"` + strings.ReplaceAll(escapeRoff(text), `"`, `\(dq`) + `"`
}

package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// everyCommand returns all visible commands, by their path.
func everyCommand(t *testing.T) map[string]*cobra.Command {
	t.Helper()
	p := program{getenv: func(string) string { return "" }, stdin: strings.NewReader(""), stdout: io.Discard, stderr: io.Discard}
	root, _ := p.newRootCommand()
	all := make(map[string]*cobra.Command)
	for _, cmd := range visibleCommands(root) {
		all[cmd.CommandPath()] = cmd
	}
	return all
}

func TestEveryCommandHasHelpWithAnExampleThatIsItsOwn(t *testing.T) {
	all := everyCommand(t)
	if len(all) < 20 {
		t.Fatalf("got %d commands, want all", len(all))
	}
	for path, cmd := range all {
		if cmd.Short == "" || cmd.Long == "" || !strings.Contains(cmd.Example, path) {
			t.Errorf("%s: got short %q, long %q, example %q; want all three, and the command in the example", path, cmd.Short, cmd.Long, cmd.Example)
		}
		got := runHere(context.Background(), strings.NewReader(""), append(strings.Fields(path)[1:], "--help")...)
		if got.code != 0 || got.stderr != "" || !strings.Contains(got.stdout, cmd.Example) {
			t.Errorf("%s --help: got exit code %d, %s%s; want help with the example", path, got.code, got.stdout, got.stderr)
		}
	}
}

func TestCompletionScriptsAndCandidates(t *testing.T) {
	for _, shell := range shells {
		got := runHere(context.Background(), strings.NewReader(""), "completion", shell)
		if got.code != 0 || got.stderr != "" || !strings.Contains(got.stdout, "snakes") {
			t.Errorf("%s: got exit code %d, %s; want a script", shell, got.code, got.stderr)
		}
	}
	for _, row := range []struct{ line, want string }{
		{"sta", "status\t"}, {"get -o ", "json\n"}, {"get -r q", "quorum\n"}, {"status --wait ", "ready\n"}, {"completion z", "zsh\n"},
	} {
		words := strings.Split(row.line, " ")
		got := runHere(context.Background(), strings.NewReader(""), append([]string{"__complete"}, words...)...)
		if !strings.Contains(got.stdout, row.want) {
			t.Errorf("completion of %q: got %q, want %q in it", row.line, got.stdout, row.want)
		}
	}
}

func TestManualPagesHaveAllSections(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man1")
	if got := runHere(context.Background(), strings.NewReader(""), "man", dir); got.code != 0 {
		t.Fatalf("got exit code %d: %s", got.code, got.stderr)
	}
	for path, cmd := range everyCommand(t) {
		page := filepath.Join(dir, pageName(cmd)+".1")
		text, err := os.ReadFile(page)
		if err != nil {
			t.Error(err)
			continue
		}
		for _, section := range []string{"NAME", "SYNOPSIS", "DESCRIPTION", "EXAMPLES", "EXIT STATUS", "SEE ALSO"} {
			if !strings.Contains(string(text), ".SH "+section+"\n") {
				t.Errorf("%s: got no section %s", path, section)
			}
		}
	}
}

func TestTextsOfManualPagesAreNoCommands(t *testing.T) {
	if got, want := escapeRoff(".a\n'b\n\\-c"), "\\&.a\n\\&'b\n\\e\\-c"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The first screen of the help must show a new user how to run a node, how to store, read and lock
// keys, and how to operate a cluster.
func TestTheFirstScreenOfHelpHasWhatPeopleNeedFirst(t *testing.T) {
	help := runHere(context.Background(), strings.NewReader(""), "--help").stdout
	screen := strings.Join(strings.Split(help, "\n")[:24], "\n")
	for name := range strings.FieldsSeq("get put delete keys watch lock status members events drain leave forget") {
		if !strings.Contains(screen, "\n  "+name+" ") {
			t.Errorf("%s is not among the first 24 lines:\n%s", name, screen)
		}
	}
	for _, cmd := range everyCommand(t)["snakes"].Commands() {
		if cmd.IsAvailableCommand() && strings.Count(help, "\n  "+cmd.Name()+" ") != 1 {
			t.Errorf("%s is not in the help once", cmd.Name())
		}
	}
	p := program{getenv: func(string) string { return "" }}
	root, _ := p.newRootCommand()
	root.Flags().VisitAll(func(flag *pflag.Flag) {
		if !flag.Hidden && !strings.Contains(help, " --"+flag.Name+" ") && !strings.Contains(help, " --"+flag.Name+"\n") {
			t.Errorf("--%s is not in the help", flag.Name)
		}
	})
}

// The default differs from both --keys plain and --keys any.
func TestHelpStatesTheRealDefaultOfKeys(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"demo", "--help"}} {
		help := runHere(context.Background(), strings.NewReader(""), args...).stdout
		unwrapped := strings.Join(strings.Fields(help), " ")
		if !strings.Contains(unwrapped, "(default: neither, and any key is allowed) -") {
			t.Errorf("%v: got no description that ends with the default of --keys:\n%s", args, help)
		}
	}
}

func TestHelpIsReadableInATerminal(t *testing.T) {
	const maxColumns = 120 // examples are not wrapped
	for path := range everyCommand(t) {
		args := append(strings.Fields(path)[1:], "--help")
		help := runHere(context.Background(), strings.NewReader(""), args...).stdout
		for line := range strings.SplitSeq(help, "\n") {
			if len(line) > maxColumns {
				t.Errorf("%s: got a line of %d columns: %s", path, len(line), line)
			}
		}
		if strings.Contains(strings.Join(strings.Fields(help), " "), "(default default)") {
			t.Errorf("%s: the help contains (default default)", path)
		}
	}
}

func TestInvalidSizesNameTheCause(t *testing.T) {
	for flag, want := range map[string]string{
		"--max-value=1T":             "must have one of the units",
		"--sync-limit=10Mbit":        "must have one of the units",
		"--max-value=1GB":            "between 1 byte and 64 MiB",
		"--max-value=1.5":            "must be a whole number",
		"--max-value=0":              "must be a positive size",
		"--max-value=99999999999GiB": "is too large",
	} {
		got := runHere(context.Background(), strings.NewReader(""), "--data", t.TempDir(), "--port=0", flag)
		if got.code != 2 || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: got exit code %d and %q, want 2 and %q", flag, got.code, got.stderr, want)
		}
	}
}

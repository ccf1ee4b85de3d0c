//go:build e2e

package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// PowerShell is not checked, because Debian has no package for it.
func TestCompletionScriptsAreTakenByTheirShells(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		t.Run(shell, func(t *testing.T) {
			cluster.NeedPrograms(t, shell)
			got := runHere(t.Context(), strings.NewReader(""), "completion", shell)
			if got.code != 0 {
				t.Fatalf("got exit code %d: %s", got.code, got.stderr)
			}
			check := exec.Command(shell, "-n") // parse without executing
			check.Stdin = strings.NewReader(got.stdout)
			if text, err := check.CombinedOutput(); err != nil || len(text) > 0 {
				t.Errorf("%s -n: %v: %s", shell, err, text)
			}
		})
	}
}

func TestManualPagesAreRendered(t *testing.T) {
	cluster.NeedPrograms(t, "groff")
	dir := filepath.Join(t.TempDir(), "man1")
	if got := runHere(t.Context(), strings.NewReader(""), "man", dir); got.code != 0 {
		t.Fatalf("got exit code %d: %s", got.code, got.stderr)
	}
	for path, cmd := range everyCommand(t) {
		// -P-cbou turns off bold and underlined text.
		render := exec.Command("groff", "-man", "-Tascii", "-P-cbou", "-ww", filepath.Join(dir, pageName(cmd)+".1"))
		var warnings strings.Builder
		render.Stderr = &warnings
		shown, err := render.Output()
		if err != nil || warnings.Len() > 0 || !strings.Contains(string(shown), "EXIT STATUS") {
			t.Errorf("%s: got %v, %s", path, err, warnings.String())
		}
	}
}

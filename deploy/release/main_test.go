package main

import (
	"os"
	"testing"
)

func TestAReleaseIsTheFirstOneInTheChangelog(t *testing.T) {
	for text, want := range map[string]string{
		"# Changelog\n\n## 1.1.0\n\n- x\n\n## 1.0.0\n": "1.1.0",
		"## 1.1.0-rc.1\n":             "1.1.0-rc.1",
		"## Unreleased\n\n## 1.0.0\n": "dev",
		"## 1.0.0 (in May)\n":         "dev",
		"# Changelog\n":               "dev",
	} {
		if got := latestRelease(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
	changes, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if first := headings.FindStringSubmatch(string(changes)); first == nil || latestRelease(string(changes)) == "dev" && first[1] != "Unreleased" {
		t.Errorf("CHANGELOG.md begins with %q, want a release, or Unreleased", first)
	}
}

func TestOnlyTheLinuxBinariesOfTheBuiltTargetsAreReplaced(t *testing.T) {
	t.Chdir(t.TempDir())
	isKept := map[string]bool{"snakes-1.0.0-linux-amd64": false, "snakes-1.0.0-linux-arm64": true, "snakes-1.0.0-darwin-arm64": true}
	for name := range isKept {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := removeLinuxBinaries(".", []string{"linux/amd64", "darwin/arm64"}); err != nil {
		t.Fatal(err)
	}
	for name, want := range isKept {
		if _, err := os.Stat(name); (err == nil) != want {
			t.Errorf("%s: got %v, want kept=%t", name, err, want)
		}
	}
}

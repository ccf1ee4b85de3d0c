package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLicensesCoverTheLinkedCode(t *testing.T) {
	out := t.TempDir()
	t.Chdir("../..")
	if err := writeLicenses(t.Context(), out, []string{"linux/amd64"}); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(filepath.Join(out, licensesFile))
	if err != nil {
		t.Fatal(err)
	}
	for name, wanted := range map[string][]string{
		"github.com/protocol7/snakes":         {"Apache License"},
		"The Go runtime":                      {"The Go Authors"},
		"github.com/hashicorp/memberlist":     {"Mozilla Public License", "pkg.go.dev/github.com/hashicorp/memberlist@v"},
		"github.com/prometheus/client_golang": {"--- NOTICE ---"},
		"github.com/klauspost/compress":       {"--- s2/LICENSE ---"},
	} {
		_, rest, _ := strings.Cut(string(content), "=\n"+name)
		if strings.Contains(rest, "=\n"+name) {
			t.Errorf("%s has several sections", name)
		}
		section, _, _ := strings.Cut(rest, strings.Repeat("=", 80))
		for _, want := range wanted {
			if !strings.Contains(section, want) {
				t.Errorf("the section of %s lacks %q", name, want)
			}
		}
	}
	if strings.Contains(string(content), "pgregory.net/rapid") {
		t.Error("the file lists a module that only tests use")
	}
}

func TestAComponentWithoutALicenseFailsTheBuild(t *testing.T) {
	dir := t.TempDir()
	if _, err := formatLicenses([]listedPackage{{Dir: dir}}); err == nil || !strings.Contains(err.Error(), "no licence") {
		t.Errorf("got the error %v", err)
	}
}

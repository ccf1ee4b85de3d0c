package node

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// packageRow matches a row of the package map in DESIGN.md, and captures its name and link target.
var packageRow = regexp.MustCompile("(?m)^\\| \\[`(node[^`]*)`\\]\\(([^)]*)\\) \\| \\S")

func TestPackageMapListsEveryPackage(t *testing.T) {
	design, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	unlisted := findPackages(t)
	for _, row := range packageRow.FindAllStringSubmatch(string(design), -1) {
		name := row[1]
		dir := row[2]
		if name != path.Join("node", dir) {
			t.Errorf("DESIGN.md: the row for %s links to %s", name, dir)
		}
		if !unlisted[dir] {
			t.Errorf("DESIGN.md: %s is not a package, or is listed twice", name)
		}
		delete(unlisted, dir)
	}
	for dir := range unlisted {
		t.Errorf("DESIGN.md: the package map needs a row for %s", path.Join("node", dir))
	}
}

// findPackages returns the directories under node that contain Go files, relative to node.
func findPackages(t *testing.T) map[string]bool {
	t.Helper()
	dirs := make(map[string]bool)
	err := fs.WalkDir(os.DirFS("."), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && entry.Name() == "testdata":
			return fs.SkipDir
		case strings.HasSuffix(name, ".go"):
			dirs[path.Dir(name)] = true
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return dirs
}

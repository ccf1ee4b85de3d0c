package release

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const notPublic = "This package is not a public API and may change in any release."

// Most packages cannot move below internal without changing their import paths, so their
// documentation has to warn those who import them.
func TestPackagesThatAreNotPublicSaySo(t *testing.T) {
	t.Parallel()
	module := os.DirFS("../../..")
	public := publicPackages(t, module)
	for _, dir := range importablePackages(t, module) {
		file, err := parser.ParseFile(token.NewFileSet(), path.Join("../../..", dir, "doc.go"), nil, parser.ParseComments)
		if err != nil {
			t.Error(err)
			continue
		}
		warns := strings.Contains(strings.Join(strings.Fields(file.Doc.Text()), " "), notPublic)
		switch isPublic := slices.Contains(public, dir); {
		case isPublic && warns:
			t.Errorf("%s is public, but its doc.go says %q", dir, notPublic)
		case !isPublic && !warns && file.Name.Name != "main":
			t.Errorf("%s is not public: add %q to its doc.go, or move it below internal", dir, notPublic)
		}
	}
}

// publicPackages returns the packages whose compatibility .ci/api checks.
func publicPackages(t *testing.T, module fs.FS) []string {
	t.Helper()
	script, err := fs.ReadFile(module, ".ci/api")
	if err != nil {
		t.Fatal(err)
	}
	list := regexp.MustCompile(`(?m)^packages=\((.+)\)$`).FindSubmatch(script)
	if list == nil {
		t.Fatal(".ci/api has no list of packages")
	}
	return strings.Fields(string(list[1]))
}

// importablePackages returns the directories outside internal that have more than tests and a doc.go.
func importablePackages(t *testing.T, module fs.FS) []string {
	t.Helper()
	var dirs []string
	for root := range strings.FieldsSeq("cmd deploy disk membership node replication test") {
		err := fs.WalkDir(module, root, func(file string, entry fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			switch name := entry.Name(); {
			case name == "internal", name == "testdata":
				return fs.SkipDir
			case path.Ext(name) == ".go" && name != "doc.go" && !strings.HasSuffix(name, "_test.go"):
				dirs = append(dirs, path.Dir(file))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

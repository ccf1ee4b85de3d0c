package engine

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestTheEngineAndItsAdministrationStaySeparate(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("got %v, %v, want the files of the package", names, err)
	}
	for _, name := range names {
		forbidden := []string{"Catalogue", "Recovery", "Databases"}
		switch {
		case strings.HasSuffix(name, "_test.go"):
			continue
		case strings.HasPrefix(name, "catalogue"):
			forbidden = []string{"round", "lane", "Engine"}
		case strings.HasPrefix(name, "recovery"):
			forbidden = []string{"round", "lane", "Engine", "Catalogue"}
		case strings.HasPrefix(name, "router"), name == "databases.go", name == "health.go":
			forbidden = []string{"round", "lane"}
		}
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if id, ok := node.(*ast.Ident); ok && slices.Contains(forbidden, id.Name) {
				t.Errorf("%s: this file must not use %s; see Structure in doc.go", positions.Position(id.Pos()), id.Name)
			}
		}
	}
}

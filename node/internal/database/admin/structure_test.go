package admin

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestEachPartUsesOnlyThoseBelowIt(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("got %v, %v, want the files of the package", names, err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		forbidden := []string{"Engine"}
		if strings.HasPrefix(name, "recovery") {
			forbidden = append(forbidden, "Catalogue")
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

package engine

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"testing"
)

func TestOperationsOnOneKeyKnowNeitherLanesNorRounds(t *testing.T) {
	names, err := filepath.Glob("key*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("got %v, %v, want the files of those operations", names, err)
	}
	for _, name := range names {
		forbidden := []string{"round", "lane"}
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

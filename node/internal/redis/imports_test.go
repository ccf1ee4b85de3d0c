package redis

import (
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// Code that both protocols need belongs in node/internal.
func TestNoPackageImportsTheHTTPServer(t *testing.T) {
	const node = "github.com/protocol7/snakes/node/"
	forbidden := []string{"net/http", node + "web", node + "api"}
	checked := 0
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		checked++
		for _, spec := range file.Imports {
			imported := strings.Trim(spec.Path.Value, `"`)
			for _, name := range forbidden {
				if strings.HasPrefix(imported+"/", name+"/") {
					t.Errorf("%s imports %s", path, imported)
				}
			}
		}
		return nil
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d files: %v", checked, err)
	}
}

// The accounting of a connection knows nothing about transactions.
func TestThePipelineDoesNotImportDatabases(t *testing.T) {
	p, err := build.ImportDir("internal/pipeline", 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, imported := range p.Imports {
		if strings.HasSuffix(imported, "/engine") || strings.HasSuffix(imported, "/txrun") {
			t.Errorf("it imports %s", imported)
		}
	}
}

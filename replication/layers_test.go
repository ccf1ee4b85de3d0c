package replication_test

import (
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// layers are the packages below internal, from the bottom up.
var layers = []string{"wait", "kv", "quorum", "replica", "request", "coordinator", "repair"}

// Only the imports of non-test files are checked.
func TestLayersImportOnlyLowerLayers(t *testing.T) {
	const module = "github.com/protocol7/snakes/"
	below := []string{module + "replication/version", module + "replication/seen"}
	for _, layer := range layers {
		files, err := filepath.Glob(filepath.Join("internal", layer, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		files = slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
		if len(files) == 0 {
			t.Errorf("layer %s has no files", layer)
		}
		for _, name := range files {
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ImportsOnly)
			if err != nil {
				t.Fatal(err)
			}
			for _, spec := range file.Imports {
				path, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
				if strings.HasPrefix(path, module) && !slices.Contains(below, path) {
					t.Errorf("%s imports %s, which is not below it", name, path)
				}
			}
		}
		below = append(below, module+"replication/internal/"+layer)
	}
	found, err := os.ReadDir("internal")
	if err != nil {
		t.Fatal(err)
	}
	if len(found) != len(layers) {
		t.Errorf("internal has %d packages, of which %d are layers", len(found), len(layers))
	}
}

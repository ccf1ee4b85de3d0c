package node

import (
	"go/parser"
	gotoken "go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

// Package node wires the layers together. A layer, including its subpackages, may import only the
// layers listed for it, and never package node.
func TestRoomsKnowOnlyThoseBelow(t *testing.T) {
	below := map[string][]string{"page": {"api", "web"}, "redis": {"api", "web"}, "api": {"web"}, "peer": {"web"}, "web": nil}
	const here = "github.com/protocol7/snakes/node"
	for room, may := range below {
		imports := importsBelow(t, room)
		if len(imports) == 0 {
			t.Errorf("found no imports in %s", room)
		}
		for path, file := range imports {
			rest, within := strings.CutPrefix(path, here+"/")
			other, _, _ := strings.Cut(rest, "/")
			if _, isRoom := below[other]; path == here || within && isRoom && other != room && !slices.Contains(may, other) {
				t.Errorf("%s imports %s", file, path)
			}
		}
	}
}

// importsBelow maps each package that the code in dir and its subdirectories imports to one of the
// importing files. It ignores tests.
func importsBelow(t *testing.T, dir string) map[string]string {
	imports := make(map[string]string)
	err := filepath.WalkDir(dir, func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		parsed, err := parser.ParseFile(gotoken.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range parsed.Imports {
			path, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
			imports[path] = file
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return imports
}

// The OpenAPI document covers the routes of package api. Any other route must therefore belong to
// the web UI or the peer protocol.
func TestOnlyPagesAndNodesAreServedOutsideTheAPI(t *testing.T) {
	n := run(t, Config{})
	for _, room := range []struct {
		path   string
		routes func(web.HandleFunc)
	}{{api.PagePath, n.page.Routes}, {web.PeerPath, n.peerServer.Routes}} {
		served := 0
		room.routes(func(path string, _ token.Role, _ web.Handler, _ ...string) {
			if served++; !strings.HasPrefix(path+"/", room.path) {
				t.Errorf("%s is served, but is not below %s", path, room.path)
			}
		})
		if served == 0 {
			t.Errorf("there is nothing below %s", room.path)
		}
	}
}

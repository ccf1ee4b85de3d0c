package node

import (
	"go/parser"
	gotoken "go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

// The doc.go of each group in internal lists the groups that it may import. No group imports package node.
func TestGroupsImportOnlyTheGroupsInTheirDocumentation(t *testing.T) {
	const node = "github.com/protocol7/snakes/node"
	groups, err := os.ReadDir("internal")
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range groups {
		dir := filepath.Join("internal", group.Name())
		doc, _ := os.ReadFile(filepath.Join(dir, "doc.go")) // without it, there is no rule
		rule := regexp.MustCompile(`It imports no other group|It may import the groups? ([a-z, ]+)\.`).FindSubmatch(doc)
		if rule == nil {
			t.Errorf("%s/doc.go does not say which groups it may import", dir)
			continue
		}
		allowed := append(strings.Fields(strings.ReplaceAll(string(rule[1]), ",", "")), group.Name())
		for path, file := range importsBelow(t, dir) {
			rest, isGroup := strings.CutPrefix(path, node+"/internal/")
			if other, _, _ := strings.Cut(rest, "/"); path == node || isGroup && !slices.Contains(allowed, other) {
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
	}{{api.PagePath, n.http.page.Routes}, {wire.PeerPath, n.peerRoutes}} {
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

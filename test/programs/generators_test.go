//go:build system

package programs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

// generators make clients of the OpenAPI document, for the programs in testdata/generated. ADDRESS
// stands for the URL of the node.
var generators = []struct {
	fetch string // from a registry
	// programs have, by the beginning of the keys that they write, the commands that make and run
	// them.
	programs map[string][]string
}{
	{
		// openapi-typescript requires TypeScript 5.
		"npm install --silent --no-audit --no-fund --ignore-scripts --prefer-offline",
		map[string][]string{
			"hey":   {"npx --offline openapi-ts -i openapi.json -o hey", bundled + " hey.ts --outfile=hey.mjs", "node hey.mjs ADDRESS"},
			"fetch": {"npx --offline openapi-typescript openapi.json -o types.ts", checked + " fetch.ts", bundled + " fetch.ts --outfile=fetch.mjs", "node fetch.mjs ADDRESS"},
		},
	},
	{
		"go get github.com/oapi-codegen/runtime@v1.11.1 github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0",
		map[string][]string{
			"oapi": {"go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen -generate types,client -package main -o client.go openapi.json", "go run . ADDRESS"},
		},
	},
}

const (
	bundled = "npx --offline esbuild --bundle --platform=node --format=esm --log-level=warning"
	checked = "npx --offline tsc --noEmit --strict --skipLibCheck --target esnext --module esnext --moduleResolution bundler --types node"
)

// The values are text, binary data and an empty value.
func TestGeneratedClientsStoreWhatTheyAreGiven(t *testing.T) {
	c, address := aNode(t)
	_, document := send(t, request(t, "http://"+address, "GET /-/openapi.json", "", ""))
	send(t, request(t, "http://"+address, "PUT /-/databases/9?atomic=true", "", ""))
	for _, g := range generators {
		name, _, _ := strings.Cut(g.fetch, " ")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			must(t, os.CopyFS(dir, os.DirFS("testdata/generated")))
			must(t, os.WriteFile(filepath.Join(dir, "openapi.json"), document, 0o600))
			must(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module generated\n"), 0o600))
			if out, err := runIn(dir, g.fetch); err != nil && os.Getenv("CI") != "true" {
				t.Skipf("%s: %v\n%s", g.fetch, err, out)
			} else if err != nil {
				t.Fatalf("%s: %v\n%s", g.fetch, err, out)
			}
			for prefix, commands := range g.programs {
				for _, command := range commands {
					if out, err := runIn(dir, strings.Replace(command, "ADDRESS", "http://"+address, 1)); err != nil {
						t.Errorf("%s: %v\n%s", command, err, out)
					}
				}
				for key, want := range map[string]string{"text": "some text", "bytes": "\x00\xff\x80\n", "empty": ""} {
					if got, _, err := c.Get(t.Context(), prefix+key, client.Default); err != nil || string(got.Data) != want {
						t.Errorf("%s of %s: got %q, %v, want %q", key, prefix, got.Data, err, want)
					}
				}
			}
		})
	}
}

func runIn(dir, command string) (output []byte, err error) {
	words := strings.Fields(command)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = dir
	return cmd.CombinedOutput()
}

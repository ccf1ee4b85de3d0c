//go:build e2e

package main

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	_ "github.com/protocol7/snakes/test/support/seed"
)

// listValues returns the values of the keys that start with prefix, by name.
func listValues(t *rapid.T, c *client.Client, prefix string) map[string]client.Value {
	page, err := c.Keys(t.Context(), client.Span{Prefix: prefix, Limit: client.MaxPage, Values: true}, client.Default)
	if err != nil {
		t.Fatal(err)
	}
	values := make(map[string]client.Value)
	for _, key := range page.Keys {
		values[client.DecodeName(key.Key)] = client.Value{Data: key.Value.Data, ContentType: key.Value.ContentType, Ends: key.Ends}
	}
	return values
}

// Package keyfile checks the formats. This test checks the commands around them, on real nodes.
func TestExportThenImportReproducesTheKeys(t *testing.T) {
	start := func(name string) (string, *client.Client) {
		server := startNode(t, node.Config{Data: filepath.Join(t.TempDir(), name), Name: name, AnyKeys: true})
		c, err := client.New(client.Config{Servers: []string{server}})
		cluster.Must(t, err)
		t.Cleanup(c.Close)
		if got := runHere(t.Context(), nil, "status", "--wait", "ready", "--server", server); got.code != 0 {
			t.Fatalf("got %+v", got)
		}
		return server, c
	}
	from, source := start("source")
	to, target := start("target")
	run := 0
	rapid.Check(t, func(t *rapid.T) {
		run++
		prefix := fmt.Sprintf("%s%d:", rapid.SampledFrom([]string{"", "/", "//"}).Draw(t, "slashes"), run)
		spelledPrefix, _ := client.EncodePrefix(prefix) // it is short enough
		format := rapid.SampledFrom([]string{"json", "json", "csv", "etcd", "consul"}).Draw(t, "format")
		var puts []client.Operation
		for _, name := range rapid.SliceOfN(rapid.StringMatching(`(%20|[/. 'é]){0,4}a`), 1, 3).Draw(t, "names") {
			key, _ := client.EncodeName(prefix + name) // likewise
			puts = append(puts, client.Operation{Method: http.MethodPut, Key: key, Value: client.Value{
				Data:        rapid.SliceOfN(rapid.Byte(), 1, 5).Draw(t, "value"),
				ContentType: rapid.SampledFrom([]string{"", "image/png", "application/json; redis=zset"}).Draw(t, "type"),
				TTL:         rapid.SampledFrom([]time.Duration{0, time.Hour, 3000 * 24 * time.Hour}).Draw(t, "ttl"),
			}})
			if v := &puts[len(puts)-1].Value; strings.HasSuffix(v.ContentType, "zset") {
				v.Data = fmt.Appendf(nil, `{"%x":1}`, v.Data) // a node rejects invalid collections
			}
		}
		if _, err := source.Batch(t.Context(), puts); err != nil {
			t.Fatal(err)
		}
		exported := runHere(t.Context(), nil, "export", spelledPrefix, "--format", format, "--server", from)
		imported := runHere(t.Context(), strings.NewReader(exported.stdout), "import", "-", "--format", format, "--server", to)
		want, got := listValues(t, source, spelledPrefix), listValues(t, target, spelledPrefix)
		if exported.code != 0 || imported.code != 0 || len(want) == 0 {
			t.Fatalf("got %+v and %+v for %d keys", exported, imported, len(want))
		}
		// The target counts a TTL from the moment of the write, which a busy machine delays.
		compared := cmp.Comparer(func(a, b client.Value) bool {
			return string(a.Data) == string(b.Data) && (format != "json" || a.ContentType == b.ContentType && a.Ends.Sub(b.Ends).Abs() < time.Minute)
		})
		if diff := cmp.Diff(want, got, compared); diff != "" {
			t.Fatalf("(-source +target):\n%s\n%s", diff, exported.stdout)
		}
	})
}

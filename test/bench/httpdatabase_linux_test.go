//go:build e2e

package main

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// BenchmarkHTTPInDatabase compares each HTTP operation in a database with the same one on plain keys. 48 clients on
// three nodes share 2,000 keys.
//
//	go test -tags e2e ./test/bench -run '^$' -bench HTTPInDatabase -benchtime 10x
func BenchmarkHTTPInDatabase(b *testing.B) {
	const keys = 2000
	value := strings.Repeat("x", 256)
	s, err := newSnakes("snakes", buildSnakes(b), b.TempDir(), nil)
	cluster.Must(b, err)
	b.Cleanup(s.close)
	cluster.Must(b, s.start(b.Context()))
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.servers[0], "http://"))
	cluster.Must(b, err)
	defer conn.Close()
	for _, prefix := range []string{"", "1/"} {
		for i := range keys {
			cluster.Must(b, sendHTTP("PUT /KEY", value)(conn, fmt.Sprint(prefix, "k", i))())
		}
	}
	var batch []string
	for i := range 20 {
		batch = append(batch, fmt.Sprintf(`{"put":"KEYx%d","value":%q}`, i, value))
	}
	for _, c := range []struct {
		name, line, body string
		keys             int
	}{
		{"PUT", "PUT /KEY", value, keys},
		{"GET", "GET /KEY", "", keys},
		{"renewal", "PUT /KEY?value=keep&ttl=1h", "", keys},
		{"add", "POST /KEYc?add=1", "", keys},
		{"batch", "POST /-/batch", "[" + strings.Join(batch, ",") + "]", keys / len(batch)},
	} {
		within := func(prefix string) func(net.Conn, string) func() error {
			return func(conn net.Conn, _ string) func() error {
				return func() error {
					return sendHTTP(c.line, c.body)(conn, fmt.Sprint(prefix, "k", rand.N(c.keys)))()
				}
			}
		}
		b.Run(c.name, func(b *testing.B) {
			compareSides(b, side{"database", s, within("1/")}, side{"plain", s, within("")})
		})
	}
}

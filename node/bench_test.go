package node

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// BenchmarkThreeNodes measures the total cost of a client request on three nodes, which run in this
// process with their data on disk. The client allocates nothing.
func BenchmarkThreeNodes(b *testing.B) {
	nodes := runCluster(b, Config{}, "a", "b", "c")
	const keys = 1000
	put := func(i int) string { return fmt.Sprintf("PUT /key%d?w=3", i) }
	get := func(i int) string { return fmt.Sprintf("GET /key%d?r=3", i) }
	for _, work := range []struct {
		name    string
		clients int
		request func(i int) string
		header  string
	}{
		{"Put/1", 1, put, ""},
		{"Put/64", 64, put, ""},
		{"PutIf/1", 1, put, "If-Match: *\r\n"},
		{"PutIf/64", 64, put, "If-Match: *\r\n"},
		{"PutIfOneKey/64", 64, func(int) string { return "PUT /key0?w=3" }, "If-Match: *\r\n"},
		{"Add/1", 1, func(i int) string { return fmt.Sprintf("POST /count%d?add=1", i) }, ""},
		{"AddOneKey/64", 64, func(int) string { return "POST /visits?add=1" }, ""},
		{"Get/1", 1, get, ""},
		{"Get/64", 64, get, ""},
	} {
		requests := make([][]byte, keys)
		for i := range requests {
			requests[i] = fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: 256\r\n\r\n%256d", work.request(i), work.header, i)
			if !strings.HasPrefix(work.name, "Put") {
				requests[i] = fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n", work.request(i))
			}
		}
		b.Run(work.name, func(b *testing.B) {
			var asked atomic.Int64
			var running sync.WaitGroup
			b.ReportAllocs()
			for c := range work.clients {
				client := dialBench(b, nodes[c%len(nodes)].Address())
				running.Go(func() {
					for i := asked.Add(1); i <= int64(b.N); i = asked.Add(1) {
						if err := client.do(requests[i%keys]); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			running.Wait()
		})
	}
}

// benchClient sends requests on one connection.
type benchClient struct {
	conn    net.Conn
	answers *bufio.Reader
}

func dialBench(b *testing.B, address string) *benchClient {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { conn.Close() })
	return &benchClient{conn, bufio.NewReader(conn)}
}

// do sends a request and reads the response. It fails if there is no response or an error status.
func (c *benchClient) do(request []byte) error {
	if _, err := c.conn.Write(request); err != nil {
		return err
	}
	size, ok, status := 0, false, ""
	for {
		line, err := c.answers.ReadSlice('\n')
		if err != nil {
			return err
		}
		if line = bytes.TrimRight(line, "\r\n"); len(line) == 0 {
			break
		}
		if ok = ok || bytes.HasPrefix(line, []byte("HTTP/1.1 2")); !ok && status == "" {
			status = string(line)
		}
		if digits, found := bytes.CutPrefix(line, []byte("Content-Length: ")); found {
			for _, digit := range digits {
				size = 10*size + int(digit-'0')
			}
		}
	}
	if _, err := c.answers.Discard(size); err != nil {
		return err
	}
	if !ok {
		return fmt.Errorf("%.20q is refused: %s", request, status)
	}
	return nil
}

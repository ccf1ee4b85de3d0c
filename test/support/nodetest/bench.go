package nodetest

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"testing"
)

// BenchClient sends requests on one connection.
type BenchClient struct {
	conn    net.Conn
	answers *bufio.Reader
}

// DialBench connects to address until the benchmark ends.
func DialBench(b *testing.B, address string) *BenchClient {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { conn.Close() })
	return &BenchClient{conn, bufio.NewReader(conn)}
}

// Do sends a request and reads the response. It fails if there is no response or an error status.
func (c *BenchClient) Do(request []byte) error {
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

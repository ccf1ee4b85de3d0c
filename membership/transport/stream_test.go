package transport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
)

// Anybody can open streams, and memberlist reads them into memory before it knows whether the
// sender has the key.
func TestUnauthenticatedStreamsUseBoundedMemory(t *testing.T) {
	t.Parallel()
	const places = 20
	tr := listen(t, Config{MaxUnclaimed: places})
	var clients []*net.TCPConn
	var streams []net.Conn
	for range places + 1 {
		clients = append(clients, dial(t, tr, "\xf4"))
		streams = append(streams, <-tr.StreamCh())
	}
	wantClosed(t, clients[0])

	read := int64(0)
	var err error
	for i := 1; err == nil && i <= places; i++ {
		go func() {
			_, _ = clients[i].Write(bytes.Repeat([]byte("x"), maxStreamBytes/4))
			_ = clients[i].CloseWrite()
		}()
		var n int64
		n, err = io.Copy(io.Discard, streams[i])
		read += n
	}
	if !errors.Is(err, errStreamLimit) || read < maxStreamBytes || read > maxStreamBytes+places*freeStreamBytes {
		t.Errorf("read %d bytes, %v; want some more than %d, and then that it is too much", read, err, maxStreamBytes)
	}
	for _, s := range streams {
		_ = s.Close()
	}
	eventually(t, "all places free", func() bool { return tr.unclaimed.len() == 0 })
	if got := tr.streamBytes.Load(); got != 0 {
		t.Errorf("%d bytes still count", got)
	}
}

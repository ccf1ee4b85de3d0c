package transport

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

func TestStopHandshakesIgnoresOnlyNewConnections(t *testing.T) {
	tr := listen(t, Config{})
	established := dial(t, tr, "")
	tr.StopHandshakes()
	late, err := net.DialTimeout("tcp", tr.Addr().String(), 200*time.Millisecond)
	if e, ok := errors.AsType[net.Error](err); !ok || !e.Timeout() {
		t.Errorf("a new connection got %v and %v, want a timeout", late, err)
	}
	if _, err := io.WriteString(established, "GET"); err != nil {
		t.Fatal(err)
	}
	conn, err := tr.Requests().Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.ReadFull(conn, make([]byte, len("GET"))); err != nil {
		t.Errorf("read from the established connection: %v", err)
	}
}

package clientconn

import (
	"net"
	"os"
	"syscall"
	"testing"
)

// pipeSocket is a connection whose descriptor does not support SIOCOUTQ, like a socket under gVisor.
type pipeSocket struct {
	net.Conn
	pipe *os.File
}

func (p pipeSocket) SyscallConn() (syscall.RawConn, error) { return p.pipe.SyscallConn() }

func TestSentRepliesCountAsDeliveredWithoutSIOCOUTQ(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	c := &Conn{Conn: pipeSocket{pipe: w}}
	if _, pending, ok := c.Delivery(); !ok || pending != 0 {
		t.Errorf("got %d pending bytes and %t, want an open connection without any", pending, ok)
	}
	_ = w.Close()
	if _, _, ok := c.Delivery(); ok {
		t.Error("a closed connection counts as open")
	}
}

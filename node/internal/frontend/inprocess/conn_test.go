package inprocess

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
)

func TestTheNodeReceivesAConnectionWithItsFirstWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accepted := make(chan net.Conn, 1)
		client := Dial(accepted, nil)
		defer client.Close()
		synctest.Wait()
		if len(accepted) > 0 {
			t.Fatal("the node has received an unused connection")
		}
		go func() { _, _ = io.WriteString(client, "request") }()
		server := <-accepted
		if _, err := io.ReadFull(server, make([]byte, len("request"))); err != nil {
			t.Fatal(err)
		}

		// The client reads only after the server has written and closed.
		response := make([]byte, 3*chunkBytes+1)
		if _, err := server.Write(response); err != nil {
			t.Fatal(err)
		}
		_ = server.Close()
		if got, err := io.ReadAll(client); err != nil || len(got) != len(response) {
			t.Errorf("got %d bytes and %v, want %d", len(got), err, len(response))
		}
	})
}

func TestAWaitingWriteFailsWhenTheNodeStopsOrTheClientCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopped := make(chan struct{})
		first := Dial(nil, stopped)
		second := Dial(nil, nil)
		for client, interrupt := range map[net.Conn]func(){
			first:  func() { close(stopped) },
			second: func() { _ = second.Close() },
		} {
			result := make(chan error)
			go func() {
				_, err := io.WriteString(client, "request")
				result <- err
			}()
			synctest.Wait()
			interrupt()
			if err := <-result; !errors.Is(err, io.ErrClosedPipe) {
				t.Errorf("got %v, want a closed pipe", err)
			}
		}
	})
}

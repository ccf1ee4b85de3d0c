package redis

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
)

// conversation returns a connection to a server that reads nothing and sends text.
func conversation(t *testing.T, text string) *Conn {
	t.Helper()
	server, client := net.Pipe()
	t.Cleanup(func() { _ = client.Close() })
	go func() {
		_, _ = io.WriteString(server, text)
		_ = server.Close()
	}()
	return NewConn(client)
}

func TestReadReplyReturnsTheTextOfEachReply(t *testing.T) {
	const refused = "-ERR no such command\r\n"
	c := conversation(t, "+OK\r\n:17\r\n$4\r\na\r\nb\r\n$0\r\n\r\n$-1\r\n"+refused+"*2\r\n:1\r\n$1\r\n2\r\n*0\r\n*-1\r\n+OK\r\n")
	for _, want := range []string{"OK", "17", "a\r\nb", "", "nil", "ERR no such command", "1 2 ", "nil", "nil", "OK"} {
		got, err := c.ReadReply()
		text := string(got)
		if got == nil {
			text = "nil"
		}
		if refusal, is := errors.AsType[ServerError](err); is {
			text, err = string(refusal), nil
		}
		if text != want || err != nil {
			t.Errorf("got %q, %v; want %q", text, err, want)
		}
	}
	if _, err := c.ReadReply(); !errors.Is(err, io.EOF) {
		t.Errorf("got %v at the end", err)
	}
}

func TestInvalidRepliesAreProtocolErrors(t *testing.T) {
	for _, text := range []string{
		"HTTP/1.1 400 Bad Request\r\n", "\r\n", "$x\r\n", "$-2\r\n", "$999999999999\r\n", "*999999999999\r\n", "+OK\n",
		"$1\r\nab\r\n", strings.Repeat("*1\r\n", 100), "+" + strings.Repeat("x", 100_000),
	} {
		if got, err := conversation(t, text).ReadReply(); !errors.Is(err, ErrProtocol) {
			t.Errorf("%.30q: got %q, %v", text, got, err)
		}
	}
	if _, err := conversation(t, "$5\r\nhel").ReadReply(); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("half a value: got %v", err)
	}
}

func TestAnErrorInAnArrayLeavesTheConnectionUsable(t *testing.T) {
	c := conversation(t, "*2\r\n-ERR first\r\n:1\r\n+next\r\n")
	if got, err := c.ReadReply(); !errors.Is(err, ServerError("ERR first")) {
		t.Errorf("got %q, %v; want the error in the array", got, err)
	}
	if got, err := c.ReadReply(); string(got) != "next" || err != nil {
		t.Errorf("got %q, %v; want the next reply", got, err)
	}
}

func TestACommandIsSentAsAnArray(t *testing.T) {
	if got, want := string(AppendCommand(nil, "GET", "a\nb")), "*2\r\n$3\r\nGET\r\n$3\r\na\nb\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

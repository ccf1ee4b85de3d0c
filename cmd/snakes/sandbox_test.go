package main

import (
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/protocol7/snakes/node"
)

// In a container there is no supervisor, and the volume belongs to root.
func TestDataOfAnotherUserIsNamedWithThisOne(t *testing.T) {
	dir := t.TempDir()
	p := program{getenv: func(string) string { return "" }}
	for path, want := range map[string]string{dir: "access to this path: chown -R ", dir + "/new": "access to this path: mkdir -p " + dir + "/new && chown -R "} {
		err := fmt.Errorf("open store: %w", &os.PathError{Op: "open", Path: path, Err: syscall.EACCES})
		if got := p.explainSandbox(err, node.Config{Data: path}); !strings.Contains(got, want) || !strings.HasSuffix(got, " "+path) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, err := range []error{
		nil, &net.OpError{Op: "listen", Err: syscall.EACCES}, fmt.Errorf("%w: secret: %w", node.ErrFile, syscall.EACCES), syscall.EROFS,
	} {
		if got := p.explainSandbox(err, node.Config{Data: dir}); got != "" {
			t.Errorf("%v: got %q, want nothing about the data", err, got)
		}
	}
}

func TestASecretOfAnotherUserNeedsChown(t *testing.T) {
	p := program{getenv: func(string) string { return "" }}
	err := fmt.Errorf("%w: %w", node.ErrFile, &os.PathError{Op: "open", Path: "main.go", Err: syscall.EACCES})
	if got := p.explainSandbox(err, node.Config{}); !strings.Contains(got, ": chown ") || !strings.HasSuffix(got, " main.go") {
		t.Errorf("got %q", got)
	}
}

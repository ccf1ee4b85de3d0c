package node

import (
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestThePasswordDoesNotAuthenticateNodes(t *testing.T) {
	t.Parallel()
	const password = "0123456789abcdef0123"
	a := run(t, Config{Password: password})
	a.DialRedis(t).Want("get k", "-NOAUTH...", "auth "+password, "+OK")

	request := forge(t, http.MethodPost, "http://"+a.Address(), "fetch", a.Node, a.Node)
	request.Header.Set("Authorization", "Bearer "+password)
	if got := send(t, http.DefaultClient, request); got.StatusCode != http.StatusForbidden {
		t.Errorf("a peer request with the password: got %d, want 403", got.StatusCode)
	}

	for name, other := range map[string]*running{
		"the same password":          run(t, Config{Password: password}),
		"the password as its secret": runProtected(t, Config{}, password),
	} {
		peers := plainPeers(t, other.endpoint.tls.Identity, map[string]string{a.id: a.Address()}, io.Discard)
		if _, err := peers.Reported(t.Context(), a.id); !errors.Is(err, secret.ErrOtherSecret) {
			t.Errorf("a node with %s: got %v, want %v", name, err, secret.ErrOtherSecret)
		}
	}
}

func TestNodesWithAPasswordAndASecretFormACluster(t *testing.T) {
	t.Parallel()
	cfg := Config{Password: "0123456789abcdef", SecretFile: nodetest.SecretFile(t, nodetest.OldSecret), Bind: loopback}
	cfg.Join = []string{run(t, cfg).Address()}
	b := run(t, cfg)
	nodetest.Await(t, "two members", func() bool { return b.membership.Snapshot().Known() == 2 })
	b.DialRedis(t).Want("get k", "-NOAUTH...")
}

package node

import (
	"errors"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestRequestsWaitUntilANewNodeHasBootstrapped(t *testing.T) {
	t.Parallel()
	old := run(t, Config{})
	old.stop(t)()
	n := run(t, Config{Port: old.endpoint.port})
	overRedis := make(chan struct{})
	go func() {
		defer close(overRedis)
		n.dialRedis(t).want("set b 1", "+OK")
	}()
	if _, _, err := n.newClient(t, "").Get(t.Context(), "a", client.Default); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
	<-overRedis
}

func TestOnlyANodeThatMembersCouldFindMayBeExpected(t *testing.T) {
	password := strings.Repeat("p", 32)
	for name, row := range map[string]struct {
		cfg  Config
		want bool
	}{
		"fixed port":          {Config{Port: 9000}, true},
		"password and secret": {Config{Port: 9000, Password: password, SecretFile: "secret"}, true},
		"only a password":     {Config{Port: 9000, Password: password}, false},
		"port 0":              {Config{}, false},
		"temporary":           {Config{Port: 9000, BootstrapImmediately: true}, false},
	} {
		if got := row.cfg.mayBeExpected(); got != row.want {
			t.Errorf("%s: got %t, want %t", name, got, row.want)
		}
	}
}

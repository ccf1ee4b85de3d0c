package node

import (
	"strings"
	"testing"
)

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

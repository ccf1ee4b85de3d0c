package client_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestNameThatIsTooLongIsABadRequest(t *testing.T) {
	for name, says := range map[string]string{
		strings.Repeat("a", 256): "bad request: this name has 256 bytes", strings.Repeat(" ", 86): "bad request: this name has 258 characters",
	} {
		for _, encode := range []func(string) (string, error){client.EncodeName, client.EncodePrefix} {
			if key, err := encode(name); !errors.Is(err, client.ErrBadRequest) || !strings.Contains(err.Error(), says) {
				t.Errorf("%.9q...: got %s, %v, want %q", name, key, err, says)
			}
		}
	}
}

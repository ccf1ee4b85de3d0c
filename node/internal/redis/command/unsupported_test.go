package command

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

func TestNoRegisteredCommandIsListedAsMissing(t *testing.T) {
	for _, list := range []map[string]resp.Feature{unsupported, absent} {
		for name := range list {
			if _, exists := Find([]byte(name)); exists {
				t.Errorf("%s is in the registry; remove it from unsupported.go", name)
			}
		}
	}
}

// Most subcommands have no row in the registry, so this test asks the handlers.
func TestNoImplementedSubcommandIsListedAsMissing(t *testing.T) {
	for name, feature := range absentSubcommands {
		parent, subcommand, _ := strings.Cut(name, "|")
		cmd, exists := Find([]byte(parent))
		if !exists {
			t.Fatalf("%s is not in the registry", parent)
		}
		for args := [][]byte{[]byte(parent), []byte(subcommand)}; len(args) < 6; args = append(args, []byte("x")) {
			var reply resp.Reply
			switch {
			case cmd.Handle != nil:
				reply = cmd.Handle(&Env{Client: new(Client)}, args)
			case cmd.Keyless != nil:
				reply = cmd.Keyless(args, time.Now())
			default:
				reply = cmd.applyToOne(new(Entry), args, time.Now())
			}
			if reply.Lacks != feature {
				t.Errorf("%s: got %q; if the subcommand exists, remove it from unsupported.go", args, reply.Text)
			}
		}
	}
}

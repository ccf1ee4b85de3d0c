package page

import (
	"testing"

	"github.com/protocol7/snakes/node/verdict"
)

func TestOnlyCommandsOverTLSNameTheCA(t *testing.T) {
	problems := []verdict.Problem{{
		Command: "sudo systemctl start snakes", LastResort: &verdict.Step{Command: "snakes forget c --server https://a:9000"},
	}}
	addCAOption(problems)
	p := problems[0]
	if p.Command != "sudo systemctl start snakes" || p.LastResort.Command != "snakes forget c --server https://a:9000 --cacert ca.pem" {
		t.Errorf("got %q and %q", p.Command, p.LastResort.Command)
	}
}

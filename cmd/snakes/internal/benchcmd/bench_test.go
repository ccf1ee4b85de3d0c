package benchcmd

import (
	"slices"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/node/client"
)

func TestBenchLoadsTheServersThatItsRequestsGoTo(t *testing.T) {
	c, err := client.New(client.Config{Servers: []string{"localhost"}}) // without a port
	if err != nil {
		t.Fatal(err)
	}
	b := bench{client: c}
	if got, want := b.newLoad(load.Put).Servers, c.Servers(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

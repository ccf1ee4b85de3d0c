package api

import (
	"fmt"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
)

func TestTheStatusNamesOnlyCollectionsThatTheViewerMayRead(t *testing.T) {
	view := client.Members{LargeCollections: []client.LargeCollection{{Key: "1/a", Size: 9}, {Key: "2/b", Size: 8}}}
	for want, viewer := range map[string]token.Grant{
		"[{1/a 9 0} {2/b 8 0}]": {Role: token.Read},
		"[{2/b 8 0}]":           {Role: token.Write, Prefix: "2/"},
		"[{ 9 0} { 8 0}]":       {Role: token.Monitor},
	} {
		if got := fmt.Sprint(RestrictView(view, viewer).LargeCollections); got != want {
			t.Errorf("%v: got %s, want %s", viewer.Role, got, want)
		}
	}
}

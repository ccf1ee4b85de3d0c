package tokenstore

import (
	"maps"
	"testing"
)

func TestAStoredTokenWithMultiKeyStillWorks(t *testing.T) {
	e := entry{
		Hash: make([]byte, 32), Role: "write",
		Attributes: map[string]string{"name": "cache", "db": "2", "multi-key": "non-atomic"},
	}
	if grant, err := e.grant(); err != nil || grant.Prefix != "2/" {
		t.Errorf("got %+v, %v; want a token for database 2", grant, err)
	}
	if got := e.describe().Attributes; !maps.Equal(got, map[string]string{"db": "2"}) {
		t.Errorf("got the attributes %v, want only db", got)
	}
}

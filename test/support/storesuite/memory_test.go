package storesuite

import (
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
)

func TestMemoryConforms(t *testing.T) {
	Suite{
		Open: func(*testing.T) replication.Store { return new(storetest.Memory) },
		Damage: func(_ *testing.T, s replication.Store, key string) {
			s.(*storetest.Memory).Damage(key)
		},
	}.Run(t)
}

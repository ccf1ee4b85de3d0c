package membership

import (
	"errors"
	"testing"

	"github.com/hashicorp/memberlist"
)

func TestAnAtomicDatabaseExcludesOlderNodes(t *testing.T) {
	for _, test := range []struct {
		protocol    uint8
		hasDatabase bool
		want        error
	}{
		{revision140 - 1, false, nil},
		{revision140 - 1, true, ErrOutdated},
		{revision140, true, nil},
	} {
		m := copyOf5(t, claim{Others: hearsOthers, Origin: 1})
		m.cfg.HasAtomicDatabase = func() bool { return test.hasDatabase }
		cluster := m.Snapshot().ClusterID
		hello := Hello{ID: nodeID("7"), ClusterID: cluster, Address: "127.0.0.1:9007", Origin: 7, Protocol: test.protocol}
		if err := m.Admit(t.Context(), hello); !errors.Is(err, test.want) {
			t.Errorf("%+v: a request before any gossip got %v", test, err)
		}
		i := info{Name: "node-7", Address: hello.Address, Cluster: cluster, Protocol: test.protocol}
		node := &memberlist.Node{Name: hello.ID, Meta: i.encode()}
		if err := (gossipDelegate{m}).NotifyAlive(node); !errors.Is(err, test.want) {
			t.Errorf("%+v: gossip got %v", test, err)
		}
	}
}

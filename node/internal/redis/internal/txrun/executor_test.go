package txrun

import (
	"slices"
	"testing"

	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// A message is withheld if the pipeline has counted an uncertain write, which must be an earlier one.
func TestThenSeesOnlyTheFailuresOfEarlierTransactions(t *testing.T) {
	e := &Executor{Position: func() int { return 0 }, Config: new(Config), Pipeline: pipeline.New(nil, 0)}
	var got []uint64
	note := func() { got = append(got, e.Pipeline.UncertainCount()) }
	e.Then(note)
	for i, err := range []error{nil, &replication.QuorumError{Written: replication.WrittenUnknown}} {
		e.AddBlock(new(keyspace.Database), nil, nil, func(resp.Reply) { note() })
		e.Then(note)
		e.pending[i].Stamp = 1
		e.pending[i].Err = err
	}
	if len(got) != 1 {
		t.Errorf("%d functions ran before the commit, want 1", len(got))
	}
	e.finish(0, e.pending...)
	if want := []uint64{0, 0, 0, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("got %v uncertain writes, want %v", got, want)
	}
}

func TestOnlyTheCommandsOfASuccessfulStageAreReleased(t *testing.T) {
	for name, c := range map[string]struct {
		other      transaction
		isReleased bool
	}{
		"beside a WATCH":   {transaction{kind: kindWatch}, true},
		"beside a block":   {transaction{kind: kindBlock}, true},
		"beside a failure": {transaction{kind: kindCommand, Err: errBadForward}, false},
	} {
		command := &transaction{kind: kindCommand}
		new(Executor).release([]*transaction{command, &c.other})
		if isReleased := command.kind == 0; isReleased != c.isReleased || c.other.kind == 0 {
			t.Errorf("%s: the command was released: %t, and the other one: %t", name, isReleased, c.other.kind == 0)
		}
	}
}

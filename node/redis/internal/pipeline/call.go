package pipeline

import (
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/node/redis/script"
)

// Call is a valid command and its results.
type Call struct {
	Command *command.Command
	Args    [][]byte
	// Script is set if the command runs a script in an atomic database.
	Script *script.Call
	Reply  resp.Reply
	Trace  Trace
}

// Trace records how the steps of one command ran.
type Trace struct {
	// Took is the total duration of the stages that contained the steps.
	Took time.Duration
	// Ran excludes the time that the command waited for those of other clients. In an atomic database it is only
	// the execution time, because commands share their commit.
	Ran time.Duration
	// Found and Missing count the steps whose key existed and did not exist. Failed steps are in neither.
	Found, Missing uint32

	lastStage uint64 // the number of the latest stage in Took
}

// AddLookup counts a step by whether its key existed. t may be nil.
func (t *Trace) AddLookup(found bool) {
	switch {
	case t == nil:
	case found:
		t.Found++
	default:
		t.Missing++
	}
}

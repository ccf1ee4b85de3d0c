package redis

import (
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
)

// runSequence executes a plan that has Sequence, after all earlier commands and before all later ones.
func (d *ordinaryDatabase) runSequence(c *call, plan *command.Plan) {
	s := d.session
	isGuarded := s.transaction.isOpen() && s.transaction.watch != nil
	if isGuarded || plan.IsForScripts && !d.isInScript {
		c.Reply = command.ErrCrossSlot.Reply()
		return
	}
	d.executor.Run()
	defer d.executor.PinClock()()
	if s.client.LocalReads && !plan.ReadOnly { // A write must not be based on a stale read.
		d.setLocalReads(false)
		defer d.setLocalReads(true)
	}
	started := time.Now()
	writesBefore := s.writeCount()
	c.Reply = plan.Sequence(sequence{session: s, call: c, uncertainBefore: s.pipeline.UncertainCount()})
	if s.writeCount() != writesBefore {
		c.Reply = errreply.NotRetryable(c.Reply, errreply.PartlyWritten)
	}
	c.Trace.Took = time.Since(started)
}

// setLocalReads changes the consistency level of reads. No stage of the executor may be open.
func (d *ordinaryDatabase) setLocalReads(isLocal bool) {
	d.session.client.LocalReads = isLocal
	d.executor.ReadLevel = d.session.readLevel()
}

// execute executes a valid command that is part of another one, and returns its reply.
func (d *ordinaryDatabase) execute(cmd *command.Command, args [][]byte) resp.Reply {
	c := d.session.startCall(cmd, args)
	d.session.database.Run()
	return c.result()
}

// sequence implements command.Runner for one call.
type sequence struct {
	session         *session
	call            *call
	uncertainBefore uint64
}

// Run implements command.Runner.
func (q sequence) Run(plan command.Plan) resp.Reply {
	step := new(q.session.newCall(q.call.Command, q.call.Args))
	q.session.pipeline.Trace = &q.call.Trace
	q.session.ordinary.startSteps(step, &plan)
	q.session.ordinary.Run()
	return step.result()
}

// RunIn implements command.Runner.
func (q sequence) RunIn(database int, plan command.Plan) resp.Reply {
	client := &q.session.client
	defer func(selected int) { client.Database = selected }(client.Database)
	client.Database = database
	return q.Run(plan)
}

// Call implements command.Runner.
func (q sequence) Call(name string, args ...[]byte) resp.Reply {
	cmd, _ := command.Find([]byte(name))
	return q.session.ordinary.execute(cmd, append([][]byte{[]byte(name)}, args...))
}

// Database implements command.Runner.
func (q sequence) Database() int { return q.session.client.Database }

// CheckKey implements command.Runner.
func (q sequence) CheckKey(database int, name []byte) resp.Reply {
	_, err := q.session.enter(database, true)
	if err == nil {
		_, err = q.session.namesOf(database).Key(name)
	}
	if err != nil {
		return errreply.ForRead(err)
	}
	return resp.Reply{}
}

// IsUncertain implements command.Runner.
func (q sequence) IsUncertain() bool { return q.session.pipeline.UncertainCount() != q.uncertainBefore }

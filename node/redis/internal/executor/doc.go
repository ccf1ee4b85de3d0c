// Package executor runs the key commands of one connection on the coordinator, in order and with as few
// operations as possible. It serves ordinary databases, and package atomicrun serves atomic ones.
// Only the local reads of atomic databases run here too, see [Executor.ReadLocal].
//
// # Terms
//
//   - A step is a command, or the part of a command, that concerns one key.
//   - A task is a sequence of steps on one key. It becomes one coordinator operation: a read if no step
//     writes, a plain write if the first step is a blind write, and otherwise an Update that applies the
//     steps to the current value. A task is therefore atomic.
//   - A stage is a set of tasks that run concurrently. A stage finishes before the next one starts.
//   - A group is a set of tasks of several connections that update one large collection. See [Groups].
//
// # Ordering
//
// A command joins the open stage if both concern only the same key. Outside a transaction it also joins
// if it has the same [Kind] as all commands in the stage. Otherwise the open stage runs first:
//
//	GET a, GET b │ SET a, SET b │ INCR a, DEL b │ SET c, INCR c, GET c │ GET d
//	   reads     │ blind writes │    updates    │       one key        │ reads
//
// The blind writes of a stage reach each replica in one batch. Its updates are all begun before any is
// awaited, so that they can share a round.
//
// In a transaction, no stage runs after one has failed, because its writes could become visible
// without the earlier ones. Outside a transaction, a task that is rejected for lack of space or for the
// size of a reply runs again one step at a time, so that only the offending commands fail. A task
// that takes too long runs again in halves.
package executor

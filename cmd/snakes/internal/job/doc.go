// Package job runs the commands of 'snakes lock' and 'snakes watch', and stops them together with their descendants.
//
// The commands stay in the caller's process group, so they can read from the terminal, and Ctrl-C, Ctrl-Z or a signal
// to the group affects them as it would without snakes.
//
// On Linux, this process becomes a subreaper (see PR_SET_CHILD_SUBREAPER in prctl(2)). It adopts each descendant whose
// parent exits, so no descendant can leave the process tree. Such a descendant is an orphan, and one that has its own
// session is a daemon. On other systems, only the commands themselves receive signals.
//
// # Invariants
//
//   - After [Job.Forward] or [Job.Terminate], or if a signal kills a command, the command is done only when all orphans
//     have exited. The exception is a daemon that this process may not signal.
//   - After a normal exit, the orphans of a command are spared: they are neither awaited nor signaled, even if a later
//     command is stopped. So are the children that this process had before, as in 'snakes lock ... > >(logger)'.
//   - Every orphan is reaped when it exits.
//
// # Hazards
//
// A process must have only one Job, and must start no other children, because the Job would reap them. The kernel does
// not record where an orphan came from. If commands overlap, an orphan is attributed to the first one that exits among
// those that had started before it was adopted.
package job

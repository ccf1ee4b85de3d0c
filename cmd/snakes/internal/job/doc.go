// Package job runs the commands of 'snakes lock' and 'snakes watch', and stops them together with their descendants.
//
// The commands stay in the caller's process group, so they can read from the terminal, and Ctrl-C, Ctrl-Z or a signal
// to the group affects them as it would without snakes. Except on Linux, only the commands themselves receive signals.
//
// On Linux, the parent of each command is a guardian, which is this program in a session of its own:
//
//	this process            in the caller's process group; sends all signals while it lives
//	└─ guardian             in its own session; reports to this process through a socket
//	   ├─ command           in the caller's process group
//	   └─ orphans           descendants whose parent has exited; those with another session are daemons
//
// Both are subreapers (see PR_SET_CHILD_SUBREAPER in prctl(2)), so no descendant can leave the process tree. No signal
// to one process or group reaches both. If either dies, the other one kills the command and its descendants.
//
// # Invariants
//
//   - After [Job.Forward] or [Job.Terminate], or if a signal kills a command, the command is done only when all orphans
//     have exited. The exception is a daemon that this process may not signal.
//   - After a normal exit, the orphans of a command are spared: they are neither awaited nor signaled, even if a later
//     command is stopped. So are the children that this process had before, as in 'snakes lock ... > >(logger)'.
//   - A signal waits for a bounded number of passes over /proc, however quickly the job forks. SIGKILL waits for no
//     other signal.
//   - Every orphan is reaped when it exits.
//
// # Hazards
//
// A process must have only one Job, and must start no other children, because the Job would reap them.
//
// A guardian runs during the initialization of this package, and every imported package that is initialized earlier
// delays each command. The package therefore imports only small parts of the standard library.
package job

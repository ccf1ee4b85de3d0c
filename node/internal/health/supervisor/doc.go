// Package supervisor reports the state of a node to a process supervisor, with the messages of sd_notify(3).
//
// Under a supervisor such as systemd, a [Notifier] reports readiness, status, reloads and
// shutdown. Readiness here means that the node is listening and has looked for other members once;
// GET /-/ready shows whether it found any. The node reports a shutdown only if the process will
// exit, so not before an internal restart and not while it waits because of WaitAfterLeave.
//
// The watchdog is fed only while the node makes progress: the journal must have completed a sync,
// of an empty record if necessary, and membership must have done its periodic work. A hung disk
// therefore trips the watchdog, whereas a failed disk does not.
package supervisor

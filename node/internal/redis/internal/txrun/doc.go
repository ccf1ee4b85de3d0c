// Package txrun executes Redis commands in a database.
//
// An [Executor] makes one engine.Transaction of each command, script or MULTI block, and submits the transactions
// of a pipeline together. Each carries the policy of its token, so no handler can leave its scope.
//
// While nodes compete, package engine may forward a transaction to the owner of its database, where a [Decoder]
// builds it again. One that fails there, or needs its connection or its node, runs on its own node instead.
//
// The handler of a command on several keys receives its transaction as a command.Tx (commandtx.go), so its steps are
// atomic. Only the local reads of a connection that has sent READONLY need no transaction (local.go).
//
// As in Redis, a command that fails leaves the earlier writes of its transaction in place. A command that
// exceeds a limit aborts the whole transaction instead. Package engine may then repeat it in an exclusive run. A
// connection that waits for such a run gives up its admission, so that other databases are not delayed.
//
// After a stage without a failure, the executor reuses the transactions of its single commands (package recycle), so
// nothing may keep a reference to them. A stage of reads runs again if its replies are unexpectedly large and there
// is no memory for them (estimate.go).
package txrun

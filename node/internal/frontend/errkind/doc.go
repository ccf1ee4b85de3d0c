// Package errkind classifies the errors of a node and describes them to clients, independently of
// the protocol. It leaves the replies to its callers: packages web and peer send the [HTTPStatus] of a
// [Class], and package redis maps it to an error code.
//
// Every error has a [Kind], which [Of] finds in one table. An error that is not in the table is an
// internal error.
//
// # Invariants
//
//   - Clients never see the result of an error's Error method, because it may contain file paths.
//     [Detail] returns the message given to [Errorf], or else the default message of the kind.
//   - An error keeps its identity between nodes. The sender transmits its [WireName], and the
//     receiver calls [ErrorByWireName], so errors.Is gives the same result on both. Wire names must
//     not change.
//   - A write is reported as retryable only if it has certainly had no effect; see [IsRetryable].
package errkind

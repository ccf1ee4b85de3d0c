// Package command is the registry of Redis commands and defines what each one does.
//
// Every command is one [Command] in a table of the registry. The row declares the command's arity, keys,
// required role, handler and [Traits], such as whether it pops, pushes or replaces. Other code selects behaviour
// by these traits, with two exceptions. [Command.KnownState] recognizes the commands that NOLOOP covers by their
// names, and isSubscription in package redis uses the documentation group.
//
// # Handlers
//
//   - Apply is for a command on one key. It is a function from the key's [Entry] to the next
//     entry and a reply, so the caller may run it again on a newer entry.
//   - Transact is for a command on several keys. It receives the command's transaction as a [Tx], and
//     executes steps in it. A step is an Apply function on one of the keys.
//   - Keyless is for a command that needs only its arguments and the time.
//   - A script has no handler, but the trait [RunsScript].
//   - Handle is for a command on the connection, the node or a whole database. It reaches these
//     through the interfaces in [Env].
//
// # Commands on several keys
//
// A transaction is not rolled back when a command replies with an error, so a handler checks all keys before
// it changes any. It validates its arguments before its first step, which reports an invalid or forbidden key.
//
// A step has the traits of its row, which decide whether it needs free space and whether it discards elements that
// await redelivery. A handler uses Tx.ApplyAs where they differ: LMOVE pops in one step and pushes in another.
//
// A blocking command also has a Wait function, and its handler is one attempt. The caller repeats the attempt
// while the reply is null. Inside MULTI and scripts there is only one.
//
// # Collections
//
// The handlers for collections and streams are wrapped in [on], which checks the type and decodes the value
// on first use. The decoded [members] stay in the entry, so a sequence of commands decodes and encodes once.
// A command that fails changes nothing, even if it fails because the collection would become too large.
//
// Handlers see a [container], and do not know whether it is one JSON value or a tree of pages. paging.go
// converts between the two if the entry has Pages.
//
// # Adding a command
//
// README.md lists the steps.
//
// Where Redis has an error for the same case, the text is copied from Redis and Valkey, because
// client libraries match on it.
package command

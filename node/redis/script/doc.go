// Package script implements EVAL, EVALSHA and SCRIPT. In an ordinary database, a Lua script is
// atomic on one key.
//
// This package is not a public API and may change in any release.
//
// An [Engine] caches the scripts that the node has received. [Engine.Parse] turns a command into a
// [Call], and [Call.Bind] finds its key by running it up to the first command that names one. KEYS
// plays no part in that. Neither accesses the store.
//
// [Call.Run] then runs the script from the start. It is a function of the key's value, like the
// commands of package command, so the store can apply it atomically and retry it. A script that fails
// writes nothing. In Redis, the writes that precede the error persist.
//
// # Other nodes
//
// A node that lacks a script asks its [Peers] in parallel before it replies NOSCRIPT, and caches the first
// response that has the right hash. SCRIPT EXISTS asks them too, and SCRIPT FLUSH clears their caches.
// A miss is remembered only for the commands that had already arrived; see [Misses]. A peer that does not
// respond in time counts as having no scripts.
//
// # Several keys
//
// A command that needs a second key, or that lists keys, is rejected unless the caller allows it. If it
// does, the script is suspended: its effects on the first key so far are stored atomically, and
// [Call.RunNonAtomic] continues it with one operation for each further command. A script that uses only
// one key is therefore always atomic, and no command is executed twice.
//
// # Atomic databases
//
// [Call.RunAtomic] runs the whole script in the caller's transaction, on any number of keys and without
// Bind. As in Redis, the writes that precede an error persist, unless the script has exceeded a limit.
//
// # Limits
//
// Compiling a script and running it each have a budget of CPU time and memory; see [Config]. The
// budget of a run includes the commands that it calls and the conversion of its result. Time that a
// script spends waiting for a CPU does not count, so a busy machine delays scripts but does not abort
// them. At most one script per CPU is active at a time, which bounds their total memory. The others
// wait in a queue, except that two more may run for applications that have no active script.
//
// A script in an exclusive run of an atomic database has higher limits, and takes neither a CPU slot
// nor shared memory.
//
// A script that waits for one of its commands is not active. Such scripts have a common
// limit on their memory, and each has limits on its calls and its duration.
package script

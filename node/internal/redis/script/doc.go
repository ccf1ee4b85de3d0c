// Package script implements EVAL, EVALSHA and SCRIPT.
//
// An [Engine] caches the scripts that the node has received. [Engine.Parse] turns a command into a
// [Call], and [Call.Run] runs the whole script in the caller's transaction, on any number of keys. As in
// Redis, the writes that precede an error persist, unless the script has exceeded a limit or fails with
// UNSUPPORTED.
//
// # Other nodes
//
// A node that lacks a script asks its [Peers] in parallel before it replies NOSCRIPT, and caches the first
// response that has the right hash. SCRIPT EXISTS asks them too, and SCRIPT FLUSH clears their caches.
// A miss is remembered only for the commands that had already arrived; see [Misses]. A peer that does not
// respond in time counts as having no scripts.
//
// # Limits
//
// Compiling a script and running it each have a budget of CPU time and memory; see [Config]. The
// budget of a run includes the commands that it calls and the conversion of its result. Time that a
// script spends waiting for a CPU does not count, so a busy machine delays scripts but does not abort
// them. At most one script per CPU is active at a time, which bounds their total memory. The others
// wait in a queue, except that two more may run for applications that have no active script.
//
// A script in an exclusive run of its database has higher limits, and takes neither a CPU slot
// nor shared memory.
package script

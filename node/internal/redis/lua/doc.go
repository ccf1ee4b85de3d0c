// Package lua runs untrusted Lua 5.1 scripts within limits on CPU time and memory.
//
// This package is not a public API and may change in any release.
//
// [Machine.Compile] translates source text into a tree of Go closures in a single pass, and
// [Machine.Run] calls them. No state outlives a run: the global tables are read-only, so any number
// of machines can share them and run the same [Program] concurrently.
//
// The package has its own parser and interpreter because existing ones cannot enforce limits. In
// gopher-lua, t[67000000] = 1 allocates a gigabyte, a single call of string.find can take hours, and
// the parser's stack grows by hundreds of bytes for every opening parenthesis.
//
// # Invariants
//
//   - Every allocation that a script can retain, or whose size it controls, is charged with
//     [Machine.Alloc]. This includes compiled code, error messages and the Go stack. Charges are never
//     refunded, so the limit does not depend on the garbage collector. The live heap of a run stays
//     below twice the limit. Small temporaries, such as the arguments of a call, are not charged.
//   - Every loop whose length a script controls is charged with [Machine.Work], which checks the
//     clock about every 40 µs. An operation that cannot be interrupted is charged before it starts.
//   - A script cannot catch a [LimitError].
//
// FuzzLimits in package script checks the first two against measured heap size and CPU time. Add a
// case to its corpus for every new library function.
//
// # Supported language
//
// The package implements the Lua 5.1 reference manual without coroutines and environments, the
// library functions that have no effects outside the script, and the libraries that Redis adds:
// cjson, cmsgpack, struct and bit. Scripts cannot create global variables. Error messages match those
// of the C implementation. Known differences are listed in test/redis/testdata/differences.txt.
package lua

// Package history records the operations of clients, and finds results that no correct cluster
// could have returned.
//
// This package is not a public API and may change in any release.
//
// An [Operation] is one request. [History.Do] sends it and records the result, and [Clients]
// generate a concurrent workload. [Check] examines each operation and the order of the versions.
// [OrderOf] checks each key for linearizability with Porcupine, which also covers the Redis
// protocol, where replies have no versions.
//
//	h := history.New()
//	h.Do(history.Operation{Kind: history.Put, Key: "foo", Setting: "d"}, func(method, body string) history.Response {
//		return node.Request(method, "/foo", body, nil)
//	})
//	violations := history.Check(h.Operations)
//
// Each [Violation] has an [Anomaly], such as [StaleRead] or [LostWrite]. Callers decide which
// failed requests are violations, because that depends on the faults. [FindOutages] distinguishes
// failures that a busy machine or sporadic errors cannot explain.
//
// # Mixed keys
//
// Most settings use one kind of write per key. The setting "m" combines all of them on its keys,
// over HTTP and the Redis protocol: plain writes and deletes, increments, GETDEL, SET NX, If-Match,
// WATCH with EXEC, and commands that follow a rejected SET in a pipeline. Values are numbers that
// are a million apart, so the result of every update identifies the write that it was applied to.
//
// # Users
//
// 'snakes check' uses this package on its users' clusters, test/faults under injected faults, and
// test/power on a node whose disk loses power. The documentation of test/faults lists the
// properties. The checks that need to know the faults or the final state are in test/support/histories.
package history

// Package check verifies a cluster's guarantees while its operators cut power, restart machines and
// partition the network.
//
// This package is not a public API and may change in any release.
//
// [Run] runs clients through all servers, in rounds. In each round they read, write, delete and
// watch the same few keys, with plain and conditional writes. Some keys mix plain writes with
// increments and other updates, and one key is only incremented. After the clients have stopped,
// every key is read once more, and package history looks for results that no correct cluster
// returns. Two more kinds of clients run across all rounds. One kind competes for a lock. The other
// writes a ledger, whose keys show whether old acknowledged writes still exist.
//
// Each server also has a publisher of numbered messages and a subscriber. While a subscriber stays
// connected, it must receive the messages of each publisher once, in order and without gaps.
//
// With Config.Redis, clients also use the Redis protocol. They store sessions, increment counters,
// and send GETDEL, SET NX, pipelines and WATCH transactions to the mixed keys. They also take a
// lock with SET NX, which they renew and release with scripts. Further clients race to rename a key,
// read keys that are constantly renewed, and verify the TTL of locks after each renewal. If keyspace
// notifications are enabled, a subscriber on each server must receive every del and expired, and no
// expired for a renewed key.
//
// Each round is checked for strict linearizability.
//
// After each round and at the end, the keys that each server stores locally are compared. They must
// be equal once all members have been available for a while, because a missing or outdated copy
// shows in no other result until another disk is lost. At the end the digests of all keys are
// compared too, unless other clients are writing. The keys of earlier rounds must stay deleted.
//
// Whether a request must succeed depends on the faults at that time, so every server is polled for
// its view of the members. A rejected or late request is a violation only if a majority that
// includes its server was available throughout. A rejection for overload or lack of space never is. Nor is
// the unknown outcome of a write that loses the first race for a key while one of three members is failing.
//
// All keys share one alphanumeric prefix and are deleted at the end. Memory and disk space are
// bounded by the length of a round, not of the run.
package check

// Package keyevents produces the keyspace notifications of Redis.
//
// Every node stores every key, so a node derives the events from the records that its own replica
// applies, and delivers them only to its own subscribers. That covers writes through any node and
// either protocol, and a write that outlives the node that coordinated it. Writes pay for this only
// on a node that has subscribers, and only while notifications are enabled. The same records
// invalidate the caches of clients, on a node where one uses CLIENT TRACKING.
//
// The setting notify-keyspace-events is stored under an internal key, so it reaches all nodes and
// survives restarts. It has an entry for each application, which is a token's scope and name, or
// its scope and role if it has no name.
//
// # Invariants
//
//   - A subscriber receives only the events of keys in its scope, of the classes that the
//     applications with that scope have enabled.
//   - An application can remove only its own flags, and only all at once. Applications that share a
//     token, or have none, therefore add to each other's flags instead of replacing them.
//   - A node reads the setting from a majority before it accepts its first subscriber.
//   - A node disconnects the subscribers of notifications if it has missed a write, or if a write that
//     other members have does not arrive within five seconds, whatever the cause. See verify.go.
//   - No stale local record causes expired. Either the writer of the tombstone has asked a majority,
//     or the event waits until this node has verified that it has missed no write.
//   - A value causes at most one of del, expired and rename_from on each node.
//   - Only the keys of databases cause events. Plain keys never do, even if they start with a number.
package keyevents

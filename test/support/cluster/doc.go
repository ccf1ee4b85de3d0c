// Package cluster starts clusters of real snakes processes for tests, sends them requests, and
// injects faults.
//
// This package is not a public API and may change in any release.
//
// Each Node of a Cluster is a process running the binary built from ./cmd/snakes, with its own data
// directory, port and log. Tests interact with nodes only as clients and operators do, through HTTP
// and signals. This package decodes the responses, and the tests check them.
//
//	c := cluster.Start(t, 3)
//	c.Node(2).Kill()
//	if err := c.Node(0).Put("foo", "bar").Expect(201); err != nil {
//		t.Fatal(err)
//	}
//	c.AwaitState(time.Minute, "failed", c.Node(2))
//	c.Node(2).Start()
//	c.AwaitMembers(time.Minute)
//
// Methods that can fail a test call Fatal, so they must run in the test's goroutine. Methods that
// return a Response or an error can run in any goroutine.
//
// # Fault injection
//
// Kill, Stop, Freeze, Wipe, RestoreData and command-line arguments work with every kind of network.
// With Options.Network set to Namespaces or Relayed, each node has its own network stack and
// address. Cut then silently drops packets between nodes, like a network partition. With Relayed,
// Shape can also delay, drop or reorder packets. This package does not manipulate clocks or disks.
//
// # Invariants
//
//   - No process outlives its test. Cleanup kills processes by pid. On Linux, the kernel kills them
//     if the test process exits in any other way.
//   - A test process uses each port only once, and two test processes never use the same block of
//     ports. Nodes from packages tested in parallel, or from repeated runs, therefore never receive
//     each other's gossip.
//   - A node that exits fails the test, except after Kill, Stop or AwaitExit.
//   - A data race, a panic or a fatal error in a node's log fails the test, even if all responses
//     were correct.
package cluster

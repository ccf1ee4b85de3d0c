// Package machines tests a cluster of three machines as an operator would run it. Each machine has
// its own address, a switch connects them, and each runs a node with a secret and otherwise default
// settings. Every test injects a realistic failure, such as a power cut, an address change or a
// firewall. Once the failure is repaired, every node must accept writes within 15 s, without a
// restart.
//
// This package is not a public API and may change in any release.
//
// A test case is a Story, whose fields are in the order of events. Tests keep them in tables:
//
//	machines.Story{
//		Name:   "a firewall is opened later",
//		Begin:  func(m *machines.Machines) { m.Start(0); m.Close(2); m.Launch(2) }, // nil: m.StartAll
//		Break:  nil,
//		Status: "port 9000", // `snakes status` must print it
//		Mend:   func(m *machines.Machines) { m.Open(2) },
//	}.Run(t)
//
// Machines embeds a cluster.Cluster, so stories can use all of its methods. These include
// Node(2).Kill, Cut, Heal and Node(2).Exec, which runs any program, such as ip or nft, on a
// machine. Machines are numbered from 0. They are network namespaces, so the tests require Linux,
// root, iproute2 and, for firewalls, nftables.
package machines

// Package scale measures large clusters: fifty processes on one machine, and hundreds of members in
// one process.
//
// This package is not a public API and may change in any release.
//
// The first command checks that large clusters form. The second measures processes, which takes
// minutes. The third measures members in one process, which takes longer.
//
//	go test -tags e2e,system ./test/scale
//	go test -tags e2e,system ./test/scale -run TestProcesses -full -results RESULTS.md -timeout 20m
//	go test -tags e2e,system ./test/scale -run TestCrowds -full -results CROWDS.md -timeout 2h
//
// Without -full, no test fails because of slowness. Package test/bench measures request
// performance, and package test/faults checks consistency while nodes fail.
//
// # Processes
//
// Each round runs one cluster in its own network namespace, in which the test binary re-executes
// itself, so that the loopback device counts only that cluster's packets. The nodes are started
// with package cluster. The test reads their logs to learn when one node's view of another changes,
// because polling fifty nodes would use more CPU time than the activity being measured.
//
// A round has four phases:
//
//  1. All nodes start, simultaneously or in sequence, and join the first node.
//  2. The cluster is idle for a while.
//  3. Nodes are killed one at a time, each after all other nodes have reported the previous one as
//     failed.
//  4. High-priority processes take almost all CPU time for 30 seconds.
//
// # Terms
//
//   - see: a node sees another node if it considers that node alive, as a member or as a learner.
//   - count: all nodes count when each node sees every other node as a member. This requires a
//     majority to agree on each member and to store the decision on disk.
//   - take out: a node takes out another node when it stops sending requests to it, because that
//     node does not respond (suspect) or does not gossip (failed).
//
// # Members in one process
//
// A crowd is a set of members on an in-memory network, inside a testing/synctest bubble. The
// bubble's clock does not advance while a member is computing, so the measured times are those of
// the protocol, however slow the machine is. All traffic is counted. The members have no keys,
// disks or HTTP.
//
// There are two kinds of crowd. In the first, all nodes are promoted to members, one at a time. In
// the second, all nodes but the first remain learners, because each promotion involves every
// member, which is too much work for hundreds of members in one process.
//
// A fleet is three members and many replicas in the same simulation. This command converges 500 nodes:
//
//	go test -tags system ./test/scale -run TestAFleetConverges -fleet 500 -v -timeout 1h
//
// # Interpreting the results
//
// For processes:
//
//   - Nodes take out a killed node before gossip does. Connections to a dead process are refused,
//     and the first node that notices alerts the others, which then check for themselves. A machine
//     that stops responding is detected in the same way, or by gossip.
//   - An idle node uses about the same CPU time in clusters of three, ten and fifty nodes. It sends
//     more packets in larger clusters, because the kernel sends keepalives on connections that are
//     used only every twenty seconds.
//   - Fifty nodes that start simultaneously are limited by the machine. They share one disk, and
//     each new node writes 8 MB, almost all of it to preallocate its journal. Before all nodes
//     count, a majority must agree on each one in turn and store the decision, and here one machine
//     does the work of fifty.
//
// For crowds, computation takes no simulated time. The bottleneck there is gossip, which spreads
// updates at a limited rate. The CPU time is spent mostly in memberlist, which encodes, compresses
// and decodes every message between every pair of members.
//
// # Requirements
//
// Measuring processes requires Linux, root and iproute2. The other tests have no requirements.
package scale

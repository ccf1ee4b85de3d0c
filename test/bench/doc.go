// Bench compares three nodes of snakes on this machine with other stores, with the previous
// release of snakes, and with net/http alone.
//
//	go run ./test/bench            all parts, less than 20 minutes
//	go run ./test/bench -quick     the main workloads, less than 2 minutes; its figures are coarse
//	go run ./test/bench -parts work -work 'GET r=1' -duration 10s -rounds 5
//	go run ./test/bench -parts work -work 'PUT w=3' -valkey '' -etcd '' -nats '' -other PROGRAM
//
// The last command compares two builds of snakes. Bench builds ./cmd/snakes, starts nodes of it
// with data on the real disk, and drives them with package node/client/load. It writes RESULTS.md
// and charts into the directory that -out names. It needs Linux, because it reads /proc and stops
// processes by signals.
//
// # Systems
//
// Bench leaves out a store that this machine does not have, and the results say so.
//
//   - valkey: a primary with two replicas, on PATH as "valkey-server" or named by -valkey. It
//     needs WAITAOF, which Valkey has from release 7.2 on. Where no package has that, the source
//     at github.com/valkey-io/valkey builds within minutes: make -C src valkey-server
//   - etcd: three members with the v3 API, on PATH as "etcd" or named by -etcd.
//   - nats: the key-value store of NATS JetStream, on PATH as "nats-server" or named by -nats,
//     with three replicas and sync_interval "always".
//   - redis: snakes, driven by the Redis protocol: SET and GET, after READONLY for r=1, and INCR.
//   - other: another build of snakes. -other names the program or the commit. The default is the
//     previous release, if git has its commit.
//   - closed: snakes with a secret; -secret=false leaves it out.
//   - bare: three processes of net/http with gorilla/mux that answer with a constant. That is the
//     cost of the HTTP API without a store.
//
// valkey, nats, redis and other take part only in the main workloads, by which people compare
// stores, and in those that -work names. other also takes part in the writes of a single client.
//
// # Parts
//
//   - floor: how long the disk takes to sync. No durable write is faster.
//   - work: throughput, latency, processor time, memory and bytes written for each workload. All
//     systems run all the time. They take turns, A B A B, so that changes on the machine affect
//     all of them, and are idle between their turns. The main workloads and those that -work names
//     have three rounds, and their throughput is the median of the rounds. Other workloads have
//     one round.
//   - faults: one of three nodes is killed, frozen, or gets everything 500 ms late, while clients
//     of the other two continue. Then all three are frozen for six seconds and resumed.
//   - keys: the cost of a cluster without keys, and the effect of a million keys on throughput,
//     memory, restart and status.
//
// # Results
//
// RESULTS.md is of a run without flags, and lists which goals are met. Rounds of three seconds
// differ by a tenth to a third on such a machine, and two machines of the same kind by more. So
// compare systems within one run only.
//
// In a profile, net/http and the handlers take a third of the processor time that three nodes need
// for a PUT, the stores a third, and the traffic between nodes a sixth. Syncs take a tenth by
// themselves, and keep processors waiting: where they cost nothing, with data on tmpfs, 64
// connections do 1.5 times as many PUTs, which is no more than Valkey does with syncs.
//
// By the Redis protocol, a GET r=1 takes 14 µs of a server, and one of Valkey 11. Two thirds of the 14
// are system calls for the connection.
//
// These changes were measured and rejected:
//
//   - If the journal of a node waits for callers that have just appended to it, it needs fewer
//     syncs. But then a peer in another data center slows down the clients of all others. The
//     coordinator waits for its own clients instead, see package request of replication.
//   - If nodes had an HTTP server of their own, clients would do 6 % more PUTs at most: a server
//     that parses nothing and always sends the same bytes takes 10 µs for a request, and net/http
//     15.
//   - Three changes have no effect: gathering writes for 0.3 to 2 ms before a sync, more batches
//     at a time between nodes, and not checking during the first moments of a request whether its
//     client has disconnected.
//   - An event loop that reads from all connections of Redis clients, in place of a goroutine for
//     each, saves 1.5 µs of a GET at most, if the server does nothing else. Each command that waits
//     would have to be handed to a goroutine.
//   - SET by the Redis protocol gains less than two runs differ by if garbage is collected an eighth
//     as often, or if the next batch waits for half of the returning clients, or three times as long.
//     No function takes a twentieth of its processor time.
//   - One processor more for Go's scheduler than there are gains 2 % at most.
//   - Profile-guided optimization gains 2 %, for two more minutes of processor time in each build.
//   - Syncs by Linux AIO, which block no thread, save a single node a sixth of its processor time.
//     But three nodes on two cores notice late that the syncs are done, and do fewer writes.
//   - A timer slack of 4 ms instead of 1 saves 7 %. But while a disk is slow, all processors could
//     wait for 8 ms.
//   - Without the page cache (O_DIRECT), a write to the journal takes 45 µs of a processor instead
//     of 60, which is 4 % of a node.
//
// # What the figures mean
//
// The load and all servers share the processors of one machine, so the figures are for comparing,
// not for sizing. Loads are closed loops over kept-alive connections, which flatters the high
// percentiles of servers that stall; see package load. A request that fails does not count for the
// throughput.
//
// CPU is the processor time of all three servers for each request. "Written" is how many bytes the
// disk got for each byte of value on each node that stores it. It includes files that are written
// later, the journal of the file system, and everything that other programs write to that disk
// meanwhile. Memory is the resident memory of the largest process. The memory of a key is
// calculated from the difference between an empty node and one with a million keys. The latter has
// just restarted, and so has no values in memory.
//
// The systems do the same work, but do not promise the same. None is made to do less for the
// comparison:
//
//   - PUT w=3 is synced on all three nodes of snakes, and on all three servers of valkey (SET,
//     then WAITAOF 1 2, with appendfsync always). etcd and nats acknowledge it when two have
//     synced it. When the primary of valkey fails, writes wait for an operator or for Sentinel;
//     the other stores continue by themselves.
//   - GET r=3 asks three nodes of snakes. In etcd it is a linearizable read, for which the leader
//     asks a majority whether it still leads. The leader of nats asks no other server, so that a
//     former leader can answer with an old value. valkey has no such read.
//   - GET r=1 is answered by one server with what it has, in all stores.
//   - Counts under one key come from clients of all three nodes of snakes, and are synced on all
//     three.
//
// valkey, etcd and nats have protocols of their own. The connections of the load translate between
// them and HTTP. The column "client" shows how much processor time the load takes for each system.
//
// All servers end with this process. Their data are removed unless -keep is given.
package main

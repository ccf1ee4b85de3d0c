// Bench compares a three-node snakes cluster on this machine with other stores, with the previous
// release of snakes, and with a bare net/http server.
//
//	go run ./test/bench            the default parts, 15 to 30 minutes
//	go run ./test/bench -quick     rough figures for the main workloads, under 2 minutes
//	go run ./test/bench -parts work -work 'GET r=1' -duration 10s -rounds 5
//	go run ./test/bench -parts work -work 'PUT w=3' -valkey '' -etcd '' -other PROGRAM
//
// The last command compares two builds of snakes. Bench builds ./cmd/snakes, starts nodes with
// their data on disk, and generates load with package cmd/snakes/load. It writes RESULTS.md to the
// directory given by -out. It requires Linux, because it reads /proc. All servers exit with this
// process, and their data is removed unless -keep is set.
//
// # Systems
//
// A store that is not installed is skipped, and the report notes that.
//
//   - valkey: a primary with two replicas ("valkey-server" in PATH, or -valkey). It needs WAITAOF,
//     which requires version 7.2 or later. To build it from github.com/valkey-io/valkey, run
//     "make -C src valkey-server".
//   - etcd: three members, using the v3 API ("etcd" in PATH, or -etcd).
//   - redis: snakes over the Redis protocol, using SET, GET and INCR, with READONLY for r=1.
//   - other: another build of snakes. -other takes a binary, a release version or a commit, and
//     defaults to the previous release if git has it.
//   - closed: snakes with a cluster secret. -secret=false skips it.
//   - bare: three net/http servers with gorilla/mux that return a constant. This is the cost of the
//     HTTP API without a store.
//
// The systems valkey, redis and other run only the main workloads and those selected by
// -work. The system other also runs the single-client write workload.
//
// # Parts
//
//   - floor: the disk's sync latency, which is the lower bound for a durable write.
//   - work: throughput, latency, CPU time, memory and bytes written for each workload. All systems
//     stay running and take turns under load, so that changes in the machine's speed affect them
//     equally. The main workloads and those selected by -work run three rounds and report the
//     median throughput. The others run one round.
//   - apps: patterns of Redis commands that applications send, such as pipelines, counters, locks,
//     session renewals and collections, including streams and consumer groups.
//     One client drives snakes, Valkey and the other build, in turns. -work
//     selects among these workloads too.
//     With -churn 10m, they run again after ten minutes of short-lived keys, and should keep 0.9 of their rates.
//   - scans: the CPU time of SCAN and KEYS in a database, also beside writers and tombstones, if -parts
//     names it.
//   - commands: the CPU time of each family of Redis commands on small and large inputs, on one node and as a
//     multiple of one Valkey's. -work selects among its rows. It needs Valkey, and runs only if -parts names it.
//   - expiry: the rate of keys that live for a second, and the latency beside a mass expiry, if -parts names it.
//   - pubsub: the rate and latency of messages on snakes and Valkey, the memory of 10,000 idle
//     subscribers, and the effect of keyspace notifications on writes. -work selects among these
//     too. It needs a limit of more than 10,000 open files.
//   - latency: the mean latency of snakes, the other build and etcd with delayed links between the
//     servers. It needs root, and runs only if -parts names it.
//   - pipelines: MULTI blocks and messages on one connection, over those links.
//   - failures: what the clients of two healthy servers notice when the third one is silent or slow.
//     It has the same systems and requirements, and also writes the chart failure.svg.
//   - copies: the share of the writes that a healthy cluster syncs on three disks before its reply.
//     It has the same requirements.
//   - regions: reads, writes, a failover and a join of snakes over the links in -links. It needs root,
//     and runs only if -parts names it.
//   - queues: the rate of BullMQ with 100,000 waiting jobs, on snakes and Valkey in turns. It needs
//     Node.js, with the package bullmq in NODE_PATH, and runs only if -parts names it.
//   - soak: BullMQ at 500 jobs per second, after the disk of one member has failed. It has the
//     same requirements, and reports errors, tombstones, memory and disk space over time.
//   - sustained: the rate and latency of creating -many keys. It needs 16 GB per million keys, and
//     runs only if -parts names it.
//   - files: the rate at which a bare program creates the files of those keys. It has the same
//     requirements.
//   - disks: a cold backup, a cold join, cold reads, overwrites and FLUSHDB on one server with a volume
//     of 500 IOPS, for snakes, the other build and Valkey. It needs root and FUSE, and runs only if
//     -parts names it.
//   - reboots: a rolling reboot and a power cut of three nodes on such volumes, under clients. -work
//     selects among its cases, such as "power cut". It has the same requirements.
//   - crowds: lock turns, writes beside held locks, watch delivery, and the latency of lists, batches and deletes
//     by prefix, with etcd, if -parts names it. -work selects among its rows.
//   - sizing: the traffic between members and their CPU time at fixed rates, and the memory of each key and
//     connection. It needs root, and runs only if -parts names it.
//   - keys: the cost of an idle cluster, and the effect of a million keys on throughput, memory,
//     restart time and status requests.
//
// # Latency on a network
//
//	go run ./test/bench -parts latency -links 2,20 -warmup 2s -duration 8s -rounds 1
//
// Each server runs in a network namespace together with its clients. The relay of package cluster
// delays every IP packet between the namespaces, so all systems get the same links. Clients read
// (80%) and write (20%) existing values of 200 bytes, and use a key again only after all others.
// They pause for a random time between requests: -pause round trips on average, or one for a single
// client. With BRPOP, six workers wait on a list, and half of the writes are an LPUSH to it.
//
// etcd receives linearizable reads over gRPC, and snakes uses its default consistency level. The
// other build must support --atomic-db. Failed requests are counted, and left out of the means.
//
// # Interpreting the results
//
// README.md has the published figures. Short rounds vary widely
// on a small virtual machine, and even more between machines, so compare systems only within
// one run. The load generator and all servers share the same cores, so the figures are not suitable
// for capacity planning.
//
// The load is a closed loop over keep-alive connections, which understates the tail latency of a
// server that stalls (see package load). Failed requests do not count towards throughput. For
// valkey and etcd, the load generator translates HTTP to the native protocol, and the column
// "client" shows its CPU time.
//
// "CPU" is the CPU time of all three servers per request. "Written" is the number of bytes written
// to disk per byte of value on each node. It includes background writes, the file system's journal
// and any other process that uses the disk. "Memory" is the resident memory of the largest process.
// Memory per key is the difference between an empty node and a freshly restarted node with a
// million keys, which has no cached values.
//
// The systems run the same workloads, but their guarantees differ:
//
//   - PUT w=3 is synced on all three nodes in snakes and valkey (SET, then WAITAOF 1 2, with
//     appendfsync always), and on two in etcd. If the valkey primary fails, writes stop
//     until an operator or Sentinel promotes a replica. The other stores fail over automatically.
//   - GET r=3 consults three nodes in snakes. In etcd it is a linearizable read, for which the
//     leader confirms its leadership with a majority. valkey has no equivalent.
//   - GET r=1 returns one server's local value in every store.
//   - Increments of one key are sent through all three snakes nodes and synced on all three.
//
// # CPU profile
//
// For a PUT, the main costs are HTTP handling and storage, followed by traffic between nodes. Syncs
// also leave cores idle, so data on tmpfs overstates write throughput. A GET r=1 over the Redis
// protocol is dominated by socket system calls. Pipelined increments have no hot spot.
//
// # Rejected optimizations
//
//   - Making the journal wait for recent writers reduces syncs, but lets one distant peer slow down
//     all clients. Instead, the coordinator batches its own clients' writes (see package request in
//     replication).
//   - A custom HTTP server would gain little, because parsing is a small part of a write.
//   - An event loop for Redis connections would save little time per GET, and every blocking
//     command would have to be handed to a goroutine.
//   - Syncing with Linux AIO saves a single node some CPU time. However, three nodes on
//     two cores notice completions late, and write throughput falls.
//   - A timer slack of 4 ms instead of 1 ms saves some CPU time, but a slow disk could then stall
//     all scheduler threads for 8 ms.
//   - O_DIRECT makes journal writes cheaper, but saves little of a node's total CPU time.
//   - Profile-guided optimization gains little and makes each build much slower.
//   - Yielding before a batch of prepare messages is sent saves few of those batches.
//   - Reusing the per-command state of Redis pipelines saves little CPU time.
//   - Raising GOMAXPROCS by one gains little.
//   - These have no measurable effect on loopback: delaying syncs by 0.3 to 2 ms, and deferring the
//     check for client disconnects. For Redis SET, neither does collecting garbage an eighth as often
//     or changing how long a batch waits for clients.
package main

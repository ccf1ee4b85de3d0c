// Package endurance tests that a cluster keeps serving while one node stays impaired. Unlike in package
// faults, the fault lasts for the whole workload.
//
// Three members and one replica run with a secret, tokens, TLS and scheduled backups.
// Applications use sessions, a job queue, locks, a cache with eviction, pub/sub and a watch. Each row of
// the test impairs a member or the replica, churns three times as many keys as the index holds, and
// checks that:
//
//   - after the first seconds, the clients of the healthy nodes get no errors.
//   - no acknowledged write or delete is lost.
//   - memory and disk use level off, and no goroutine is blocked permanently.
//   - snakes status names the node if an operator has to act.
//   - when a disk works again, its node returns automatically, although its values fill 60% of that disk.
//
// To compress time, the nodes keep tombstones for two seconds, and are built with a small index. All other
// limits are those of a node with 1 GiB. The tests require Linux, root, loop devices, iproute2, nftables,
// openssl and mkfs.ext4. A row takes about three minutes:
//
//	go test -tags system ./test/endurance -v -run EveryLastingFault/member/disk_full
package endurance

// Package fulldisk fills the disks of all nodes in a cluster simultaneously, and checks that deleting
// keys frees space.
//
// Each node has its own file system; see package volume. The tests require Linux, root, loop
// devices, mkfs for ext4, xfs and btrfs, and PHP with phpredis.
package fulldisk

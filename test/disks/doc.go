// Package disks fills the disks of real nodes or makes them fail. It checks that the nodes report
// the problem and that no acknowledged write is lost. It also reboots nodes with an empty page cache.
//
// Each node has its own file system; see package volume. The tests require Linux, root, loop
// devices, e2fsprogs and btrfs-progs.
package disks

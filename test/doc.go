// Package test runs clusters that lose nodes, disks and networks, and checks what their users see.
//
// Each test starts real processes with package cluster, makes something fail, and uses HTTP as the
// pages in node/docs describe it. What single packages guarantee is left to their own tests, which
// are faster.
//
// A test that measures time runs alone. Its figures are in the log (go test -v), and only generous
// deadlines fail. All other tests run in parallel.
//
// Package readme runs the commands in README.md and in the pages of node/docs. They need ports 9000
// to 9003.
//
//	go test ./test/...
//	CI=true go test -race -shuffle=on -count=5 ./test/...
//
// # What the tests need
//
// Most tests need only Go and git. Tests that cannot run are skipped, and say why with -v. Most
// faults, what keeps all processors busy and the builds of releases are skipped, too, unless -run
// names them:
//
//	go test -v ./... | grep -A 1 -e '--- SKIP'
//
// With CI=true nothing is skipped: slow tests run, too, unless -race makes them too slow, and a
// missing tool is a failure.
//
// .ci/run runs every check on a new Debian machine: first the command in README.md with nothing
// else installed, and then what that skipped, with all of these:
//
//   - Linux, root and iproute2: network partitions, in network namespaces; with nftables also
//     firewalls, see package machines.
//   - Root and e2fsprogs: power cuts, see package power, and disks that fill up or fail, see
//     package disks. With xfsprogs and btrfs-progs also other file systems, see package room.
//   - Root and strace: all faults of package faults; go test ./test/faults -rounds 20 -v runs more
//     rounds of each.
//   - Prometheus and nginx: the alerts, and deploy/nginx.
//   - OpenTofu: its state and locks. Without it, this one test is skipped with CI=true, too.
//   - Root, systemd, dbus, lintian and buildah: the unit, the package and the image, on temporary
//     copies of the machine, on which systemd runs. See package machine.
//   - tclsh and the source of Valkey, which has tests of its own, see package redis; redis-cli for
//     the examples in the manual.
//   - Chromium, and npm, which fetches axe-core: the page in a real browser. Pictures of it are in
//     test/ui/screenshots afterwards.
//
// # What .ci/run does only for some commits
//
// Packages faults and power are tested themselves: bugs are planted into the program, or syncs left
// out, and these packages must detect that. A third of the bugs is tested with each commit. So is a
// sixth of the shortcuts that package replication/model must notice; without a commit, go test tries
// always the same sixth. Clocks that jump, for which the standard library is compiled again, are
// tested with one commit in four. All code is vetted for Linux, macOS and Windows with each commit.
// The program is built for linux/amd64 and one of the five other systems that releases are for;
// go run ./deploy/release builds all.
//
// A change of replication, disk or membership needs all planted bugs, shortcuts and clocks:
//
//	CI=true go test -timeout 60m ./replication/model ./test/faults ./test/power ./test/machines -run 'Shortcuts|Planted|Missing|ClocksJump' -v
//
// The race detector runs with the tests of all other packages, except searches that do one thing
// after another and three long simulations, and with the tests here whose nodes do much at once.
// All of them:
//
//	go test -race -shuffle=on -timeout 60m -p 1 ./disk ./replication ./test/...
package test

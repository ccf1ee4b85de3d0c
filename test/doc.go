// Package test runs clusters that lose nodes, disks and networks, and checks what their clients see.
//
// Each test starts real processes with package cluster, injects a failure, and uses the API as the
// pages in node/docs describe it. The guarantees of single packages are left to their own tests,
// which are faster. This package also runs the examples in the manual and checks its links.
//
// The suites in inprocess run their nodes in the test's own process, with package embedded, and use only the
// public API. Tests that need the components of a node are in package node.
//
// A build tag assigns each test file in this directory and below to a tier: none, e2e or system.
// CONTRIBUTING.md describes the tiers. Files tagged "e2e || system" hold helpers for both.
//
//	go test ./test/...
//	go test -tags e2e ./test/...
//	go test -tags system -timeout 1h -p 1 ./test/...
//
// A test that measures time runs alone. It logs its figures (go test -v) and fails only on generous
// deadlines. All other tests run in parallel.
//
// # Directories
//
//	suites                    deploy, disks, endurance, fairness, faults, fulldisk, overload, power,
//	                          programs, recovery, redis, scale, smoke, ui
//	a suite and its library   machines
//	suites without processes  inprocess/api, inprocess/databases, inprocess/lifecycle
//	libraries, in support     clock, cluster, collections, contents, embedded, histories,
//	                          membertest, nodetest, readme, reference, release, resptest, seed,
//	                          storesuite, volume
//	a program                 bench
//
// # Requirements
//
// Untagged tests need only Go and git. A tagged test that lacks a tool is skipped and gives the
// reason with -v. With CI=true it fails instead. .ci/run installs all of these:
//
//	Linux, root, iproute2, nftables   network partitions and firewalls (cluster, machines, faults)
//	bash, curl, python3, redis-cli    the examples in the manual
//	wget, node, curl-current          passwords and ETags; the last is a recent curl under that name
//	chromium, Node.js 26              the web UI; screenshots are saved in test/ui/screenshots
//	nginx, prometheus, tofu           the proxy configuration, the alerts, the OpenTofu backend
//	prometheus-redis-exporter         INFO as monitoring tools read it
//	haproxy                           the load balancer configuration
//	weed (SeaweedFS), rclone          backups to S3
//	setsid, setpriv, su, flock        the jobs of snakes lock
//	Django, Rails, Laravel, npm       the Sentinel settings in the manual (redis)
//	Symfony, Laravel, phpredis        scripts on several keys (redis)
//	valkey-server                     differential tests (redis)
//	tclsh, the source of Valkey       Valkey's own test suite (redis)
//	root, e2fsprogs, strace, bindfs   power cuts and failing disks (power, disks, faults)
//	xfsprogs, btrfs-progs             other file systems (fulldisk, disks)
//	root, systemd, dbus               the unit, on temporary copies of the machine (deploy)
//	lintian, buildah                  the Debian package and the container image (deploy)
//	podman, docker-compose, runc      the Compose files (deploy)
//	helm                              rendering the chart (deploy/manifests)
//	Kubernetes, etcd, CoreDNS         the chart on real pods (deploy/kubernetes)
//	containerd, runc, CNI, catatonit  the runtime of those pods
//	qemu-user-static                  the binary for arm64 (smoke)
//	the full git history              clusters with earlier releases (deploy/upgrade)
package test

// Package overload sends a cluster more requests than its machine can serve. A test fails if the
// kernel kills a node for running out of memory. It prints how many of the accepted requests
// succeed and how quickly the others are rejected.
//
// The nodes are real processes, each in a cgroup with a low memory limit. By default the test sends
// one kind of load for three seconds. To print a table of results, run every kind for twenty
// seconds on an idle machine:
//
//	go test -tags system ./test/overload -run Crowds -crowds all -time 20s -v
//
// Other tests limit the CPU time of the nodes, and send a burst from clients that time out, reconnect
// over TLS and retry. They need HAProxy:
//
//	go test -tags system ./test/overload -run Burst -v
package overload

// Package metrics exposes one node's metrics to Prometheus.
//
// This package is not a public API and may change in any release.
//
// Each [Metrics] has its own registry, so several nodes can run in one process. Client requests,
// requests between nodes and journal syncs are measured as they happen. All other metrics are read
// from the node's components at scrape time and cost nothing between scrapes. Those components know
// nothing about Prometheus. Access control is the caller's responsibility.
//
// # Names and labels
//
// Metric names start with snakes_. The Go runtime (go_) and process (process_) metrics keep their
// standard names, which dashboards expect, and are the same for all nodes in one process.
//
// Label cardinality is bounded. Labels hold methods, paths without keys, codes, operations, states,
// member names, token names and database numbers, but never keys, key prefixes or tokens. If two
// members have the same name, a prefix of the id is appended: NAME/5f0c1d2e. A member's metrics are
// removed when it leaves. [Applications] merges token names and databases beyond fixed limits.
//
// # Failure handling
//
// Requests with unknown methods, paths or codes are counted under "other". A scrape never waits for
// the disk or for another node. If the collected metrics are inconsistent, Write returns an error
// without writing anything.
//
// # Example
//
//	m := metrics.New("1.0.0")
//	store, err := disk.Open(disk.Config{Dir: "data", Synced: m.ObserveSync})
//	...
//	requests := m.NewHTTP([]string{"/{key}", "/-/members"})
//	m.AddSources(metrics.Sources{Store: store, ...})
//	...
//	requests.Observe("GET", "/{key}", 200, time.Since(began))
//	err = m.Write(w)
package metrics

// Package membertest runs memberships in one process on an in-memory network, for tests.
//
// This package is not a public API and may change in any release.
//
// Inside a testing/synctest bubble, the clock advances only when all memberships are idle. A test
// therefore takes only as long as its computation, on any machine. See [Simulate].
//
//	membertest.Simulate(t, func(t *testing.T) {
//		net := membertest.NewNetwork()
//		a, err := net.Start(membership.Config{Cluster: "test", Storage: disk}, true)
//		...
//		a.Kill()
//	})
//
// Package transport, which uses real sockets, has its own tests.
package membertest

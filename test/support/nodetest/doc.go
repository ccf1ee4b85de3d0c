// Package nodetest has the clients and fixtures for tests of nodes that run in the test's own process.
//
// This package is not a public API and may change in any release.
//
// It reaches a node only through its port, and does not import package node. The tests inside that package can
// therefore use it too. Other tests start their nodes with package embedded.
package nodetest

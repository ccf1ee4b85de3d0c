// Package storesuite provides the conformance tests that every [replication.Store] must pass.
//
// This package is not a public API and may change in any release.
//
// A package that implements a Store runs the suite from one of its own tests:
//
//	func TestStoreConforms(t *testing.T) {
//		storesuite.Suite{Open: func(t *testing.T) replication.Store { return openSomehow(t) }}.Run(t)
//	}
//
// The suite applies the same random operations to the store and to a [storetest.Memory], and requires
// identical results and records from both. rules.go specifies the rules that both follow, step by
// step.
//
// [Suite] has additional hooks for durable stores, which it closes and reopens, and for stores
// whose data a test can corrupt.
package storesuite

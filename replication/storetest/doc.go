// Package storetest provides the conformance tests that every [kv.Store] must pass, and a small
// in-memory Store for the tests of other packages.
//
// This package is not a public API and may change in any release.
//
// A package that implements a Store runs the suite from one of its own tests:
//
//	func TestStoreConforms(t *testing.T) {
//		storetest.Suite{Open: func(t *testing.T) kv.Store { return openSomehow(t) }}.Run(t)
//	}
//
// The suite applies the same random operations to the store and to a [Memory], and requires
// identical results and records from both. rules.go specifies the rules that both follow, step by
// step.
//
// [Suite] has additional hooks for durable stores, which it closes and reopens, and for stores
// whose data a test can corrupt.
//
// [Memory] follows the same rules, so it can stand in for a disk, except that it is not durable. It
// also supports fault injection: it can fail writes, mark a record as damaged, lose a record, bring
// back an older one, or block before applying a write.
package storetest

// Package storetest provides a small in-memory Store for the tests of other packages.
//
// This package is not a public API and may change in any release.
//
// [Memory] passes the conformance tests in test/support/storesuite, so it can stand in for a disk, except
// that it is not durable. It also supports fault injection: it can fail writes, mark a record as damaged, lose
// a record, bring back an older one, or block before applying a write.
package storetest

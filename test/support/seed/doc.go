// Package seed fixes the seed of randomized tests, so that a commit passes or fails the same way on
// every run. A package with property tests imports it for that side effect:
//
//	import _ "github.com/protocol7/snakes/test/support/seed"
//
// This package is not a public API and may change in any release.
//
// A test that loops over seeds gets them from [Series].
//
// The seed is 1. The environment variable RAPID_SEED selects another seed for all packages, and
// the flag -rapid.seed overrides both for property tests. Pass -count=1 together with the variable,
// because the test cache does not track it.
package seed

// Package redis runs tests that others wrote for Redis against a cluster.
//
// They are no part of this repository, and each test is skipped unless a variable names their
// directory:
//
//   - VALKEY_SOURCE: the source of Valkey, as its tar archive has it. Its tests need tclsh. .ci/run
//     fetches it from Debian, where it can be had.
//   - TAIR_SUITE: a checkout of github.com/tair-opensource/compatibility-test-suite-for-redis. No
//     package has it, so .ci/run tries it only if the variable is set.
//
// The files in testdata have the tests that are left out, and why. To run all others:
//
//	VALKEY_SOURCE=/tmp/valkey TAIR_SUITE=/tmp/tair go test ./test/redis -v
package redis

// Package redis checks the Redis protocol of snakes against Valkey and against third-party test
// suites.
//
// # Differential test
//
// TestDifferential sends generated commands, pipelines, transactions and Lua scripts to a node and to
// a real Valkey 9.1, and compares the replies and the resulting keys. It needs valkey-server in PATH.
// The default seed is fixed, and RAPID_SEED selects another:
//
//	RAPID_SEED=7 go test -tags e2e ./test/redis -run Differential
//
// testdata/differences.txt lists the accepted differences, each with its reason. To cover a new
// command, add its syntax to commandSyntax or to the list for its type in collections_test.go.
//
// TestDifferentialOnHyperLogLogs compares counts and registers instead of bytes.
//
// # Frameworks
//
// TestSentinelSettingsOfTheManualSurviveAKill runs the examples of node/docs/libraries.md with the real
// frameworks, from the Debian packages that .ci/tools.sh lists and from npm. The tests in
// applications_test.go run the features of Symfony and Laravel whose scripts need several keys.
// TestFailoverTimes in test/programs/queues runs the same drivers through further faults.
// BenchmarkPlannedRestarts counts the requests that fail in rolling restarts, for six libraries.
//
// # Third-party suites
//
// The suites are not part of this repository. An environment variable names the directory of each:
//
//   - VALKEY_SOURCE: the unpacked source of Valkey, whose tests need tclsh. .ci/run downloads it from
//     Debian.
//   - TAIR_SUITE: a checkout of github.com/tair-opensource/compatibility-test-suite-for-redis. It is
//     not packaged, so .ci/run only runs it if the variable is set.
//
// Valkey's tests of hashes run with testdata/encodings.tcl. Its files list-2.tcl and list-3.tcl are left
// out, because they only stress the internals of its list encodings. The files with blocking pops,
// streams, commands on several keys and pub/sub run with testdata/harness.tcl.
//
// The skipped-*.txt files in testdata list the excluded tests, each with its reason. To run the rest:
//
//	VALKEY_SOURCE=/tmp/valkey TAIR_SUITE=/tmp/tair go test -tags system ./test/redis -v
//
// BenchmarkValkeySuite also runs the tests that are known to fail, and reports the counts that
// test/bench/README.md states:
//
//	VALKEY_SOURCE=/tmp/valkey go test -tags system ./test/redis -run '^$' -bench ValkeySuite -benchtime 1x -v
package redis

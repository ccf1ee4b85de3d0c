// Package queues tests unmodified job queue libraries against real nodes, with the settings that
// node/docs/queues.md shows. Three nodes and the applications each have their own network namespace.
//
// # Drivers
//
// A driver is a small application of one library. Drivers without an example in the manual are part
// of the test binary. The others are in testdata, and have the line SETTINGS in place of the example.
//
// With ROLE=producer, a driver enqueues a job for each ID on its standard input, and then prints
// "queued ID" or "failed ID". With ROLE=worker, it prints "ran ID" for each job that succeeds.
//
// An ID starts with the kind of its job. A delayed job is due after two seconds. A retried job
// fails if it can create a directory named after its ID, which is the case on its first attempt.
//
// TestFailoverTimes also runs the Sentinel examples that are not job queues. Such a driver has only a
// producer, which stores each ID and prints what it reads back.
//
// # Comparison with Valkey
//
// This command reports lost and repeated jobs for snakes, and for Valkey with Sentinel:
//
//	go -C test/programs test -tags system -timeout 30m -v -run TwentyFaults ./queues -valkey
package queues

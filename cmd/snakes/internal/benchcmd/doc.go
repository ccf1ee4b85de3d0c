// Package benchcmd implements 'snakes bench'. It stores test keys, runs workloads on them with package load, and
// prints throughput and latency. Package main parses the flags and connects to the cluster.
//
// # Invariants
//
//   - Nothing is written before the user has confirmed the run.
//   - Only the test keys are touched. They are deleted even after an error or an interrupt, unless Config.Keep is
//     set.
package benchcmd

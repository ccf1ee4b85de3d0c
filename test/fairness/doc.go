// Command fairness measures the latency of a quiet application while another one floods a node.
//
//	go run ./test/fairness
//
// It builds the binary and, for each kind of flood, starts a new node on loopback with two tokens.
// The quiet token sends a SET and a GET every few milliseconds over one Redis connection, and checks
// that it reads its own written values. Periods without a flood alternate with periods in which a child
// process floods the node with the other token, so that other load on the machine affects both alike.
//
// The output is a Markdown table. The goal is that the quiet token gets no errors, and that its p99
// latency stays within five times its idle value. The exit code is 1 if a flood misses that goal.
package main

// Package fairness runs a quiet application next to one that floods the same node.
//
// The tests check that the quiet one gets no errors and is not starved. The benchmark reports its
// latency, and the throughput that the flood keeps next to it:
//
//	go test -tags system ./test/fairness -run '^$' -bench . -benchtime 3x
package fairness

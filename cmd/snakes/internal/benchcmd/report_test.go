package benchcmd

import (
	"strings"
	"testing"
)

func TestBenchTableIsAligned(t *testing.T) {
	report := benchReport{
		Cluster: "c", Known: 3, Alive: 2, Connections: 64, Keys: 10, Size: 16 << 10, Rate: 100,
		Results: []benchResult{
			{Workload: "put", Seconds: 9, Requests: 135000, PerSecond: 15000.4, P50: 4.1, P99: 9.25, P999: 12, Max: 30.125},
			{Workload: "mix", Seconds: 9, Requests: 9, PerSecond: 1, P50: 400, P99: 1000, P999: 1000, Max: 1000, Failures: 12},
		},
	}
	want := `cluster c: 3 members, 2 alive; 64 connections, 10 keys of 16KiB, target rate 100 requests/s
  WORKLOAD  REQUESTS/S  P50 MS   P99 MS  P99.9 MS   MAX MS  REQUESTS  FAILED
       put       15000    4.10     9.25     12.00    30.12    135000       0
       mix           1  400.00  1000.00   1000.00  1000.00         9      12
`
	if got := report.formatTable(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestExamplesFromServersDoNotControlTheTerminal(t *testing.T) {
	report := benchReport{Results: []benchResult{{Workload: "put", Failures: 1, example: "503: \x1b[2Jno\n"}}}
	if err := report.checkFailures(); err == nil || strings.ContainsAny(err.Error(), "\x1b\n") {
		t.Errorf("got %q, want an error without control characters", err)
	}
}

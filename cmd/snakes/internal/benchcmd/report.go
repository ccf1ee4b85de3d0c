package benchcmd

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/textfile"
)

// benchReport is the result of bench, as -o json prints it.
type benchReport struct {
	Cluster string `json:"cluster"`
	Known   int    `json:"known"`
	Alive   int    `json:"alive"`
	Options
	Results []benchResult `json:"results"`
}

// benchResult is the result of one workload. The latencies are those of the successful requests.
type benchResult struct {
	Workload  string            `json:"workload"`
	Seconds   float64           `json:"seconds"`
	Requests  uint64            `json:"requests"`
	PerSecond float64           `json:"per_second"`
	P50       float64           `json:"p50_ms"`
	P99       float64           `json:"p99_ms"`
	P999      float64           `json:"p999_ms"`
	Max       float64           `json:"max_ms"`
	Failures  uint64            `json:"failures"`
	Failed    map[string]uint64 `json:"failed,omitempty"` // by status, "timeout" or "connection"

	reasons, example string
}

func newBenchResult(workload string, r load.Result) benchResult {
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1e3 }
	return benchResult{
		Workload: workload, Seconds: r.Elapsed.Seconds(), Requests: r.Requests(), PerSecond: r.Throughput(),
		P50: ms(r.Quantile(0.5)), P99: ms(r.Quantile(0.99)), P999: ms(r.Quantile(0.999)), Max: ms(r.Max()),
		Failures: r.Failures(), Failed: r.Failed, reasons: r.Reasons(), example: r.Example,
	}
}

// checkFailures returns an error if a request failed.
func (r benchReport) checkFailures() error {
	for _, result := range r.Results {
		if result.Failures > 0 {
			return fmt.Errorf("%s: %d of %d requests failed (%s), for example with %s", result.Workload,
				result.Failures, result.Failures+result.Requests, result.reasons, cli.Printable(result.example))
		}
	}
	return nil
}

func (r benchReport) formatTable() string {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster %s: %s, %d alive; %d connections, %d keys of %v",
		r.Cluster, text.Pluralize(r.Known, "member"), r.Alive, r.Connections, r.Keys, textfile.FormatSize(r.Size))
	if r.Rate > 0 {
		fmt.Fprintf(&b, ", target rate %v requests/s", r.Rate)
	}
	b.WriteString("\n")
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "WORKLOAD\tREQUESTS/S\tP50 MS\tP99 MS\tP99.9 MS\tMAX MS\tREQUESTS\tFAILED\t")
	for _, x := range r.Results {
		fmt.Fprintf(t, "%s\t%.0f\t%.2f\t%.2f\t%.2f\t%.2f\t%d\t%d\t\n",
			x.Workload, x.PerSecond, x.P50, x.P99, x.P999, x.Max, x.Requests, x.Failures)
	}
	_ = t.Flush() // writing to a buffer never fails
	return b.String()
}

//go:build system && linux

package queues

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// queuePanels are the panels about Redis commands and databases.
var queuePanels = []string{
	"Redis commands", "Redis command latency", "Redis errors", "Transactions and commits",
	"Blocked Redis clients", "Databases with problems",
}

// mayBeZero reports whether a query has the result 0 in a healthy cluster.
func mayBeZero(panel, query string) bool {
	return panel == "Databases with problems" || strings.Contains(query, "failures_total")
}

func TestDashboardHasDataWhileBullMQRuns(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "prometheus", "curl")
	b := startSnakes(t)
	b.startHAProxy()
	b.startPrometheus()
	w := b.startWorkload(bullMQ)
	defer w.stop()

	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	cluster.Must(t, json.Unmarshal([]byte(readFile(t, "../../../deploy/prometheus/dashboard.json")), &dashboard))
	variables := strings.NewReplacer("$job", "snakes", "$cluster", "", "$namespace", "", "$service", "",
		"$instance", ".*", "$__rate_interval", "1m")
	checked := 0
	for _, panel := range dashboard.Panels {
		if !slices.Contains(queuePanels, panel.Title) {
			continue
		}
		checked++
		for _, target := range panel.Targets {
			query := variables.Replace(target.Expr)
			b.Await(patience, "data for "+query, func() error {
				b.send(b.Node(0).Addr(), "get") // BullMQ causes no errors
				values, err := b.queryPrometheus(query)
				isData := func(v float64) bool { return v > 0 || v == 0 && mayBeZero(panel.Title, query) }
				if err == nil && !slices.ContainsFunc(values, isData) {
					err = fmt.Errorf("got %v", values)
				}
				return err
			})
		}
	}
	if checked != len(queuePanels) {
		t.Errorf("the dashboard has only %d of the panels %q", checked, queuePanels)
	}
}

// startPrometheus starts a Prometheus server on the applications' machine.
func (b *testbed) startPrometheus() {
	config := localize(`global: {scrape_interval: 2s}
scrape_configs:
  - job_name: snakes
    metrics_path: /-/metrics
    authorization: {credentials: ` + adminToken + `}
    static_configs: [{targets: ["10.0.0.1:9000", "10.0.0.2:9000", "10.0.0.3:9000"]}]
`)
	spawn(b.t, b.Node(appMachine), "prometheus", "--config.file="+writeFile(b.t, "prometheus.yml", config),
		"--web.listen-address=127.0.0.1:9090", "--storage.tsdb.path="+b.t.TempDir())
}

// queryPrometheus returns the value of each series in the result of a query.
func (b *testbed) queryPrometheus(query string) (values []float64, _ error) {
	body, err := b.Node(appMachine).Exec("curl", "-sS", "--noproxy", "*", "--data-urlencode", "query="+query,
		"http://127.0.0.1:9090/api/v1/query")
	var response struct {
		Status string
		Data   struct{ Result []struct{ Value [2]any } }
	}
	if err := errors.Join(err, json.Unmarshal([]byte(body), &response)); err != nil || response.Status != "success" {
		return nil, fmt.Errorf("got %q, %v", body, err)
	}
	for _, series := range response.Data.Result {
		value, err := strconv.ParseFloat(fmt.Sprint(series.Value[1]), 64)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

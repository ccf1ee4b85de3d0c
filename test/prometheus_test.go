//go:build e2e

package test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// rulesFile and dashboardFile are the shipped alerts and dashboard.
const (
	rulesFile     = "../deploy/prometheus/alerts.yml"
	dashboardFile = "../deploy/prometheus/dashboard.json"
)

// alertExpressions returns the expressions of all alerts, by name.
func alertExpressions(t testing.TB) map[string]string {
	t.Helper()
	asked := make(map[string]string)
	for _, m := range regexp.MustCompile(`alert: (\w+)\n\s+expr: (.*)`).FindAllStringSubmatch(readFile(t, rulesFile), -1) {
		asked[m[1]] = m[2]
	}
	return asked
}

// allExpressions returns the expressions of the dashboard and the alerts, by where they are used.
func allExpressions(t testing.TB) map[string]string {
	t.Helper()
	asked := alertExpressions(t)
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	must(t, json.Unmarshal([]byte(readFile(t, dashboardFile)), &dashboard))
	for _, p := range dashboard.Panels {
		for i, target := range p.Targets {
			asked[fmt.Sprint(p.Title, " ", i)] = target.Expr
		}
	}
	return asked
}

// The test also checks labels and their values.
func TestDashboardAndAlertsAskForMetricsThatThereAre(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c, _, _ := startTLS(t, a, 2) // some metrics exist only with TLS
	n, client := c.Node(0), a.client()
	// The second node catches up once more after it has become a member, and requests need both.
	c.Await(time.Minute, "a write and a backup", func() error {
		if status, text, err := overTLS(client, n, http.MethodPut, "/foo", "x"); err != nil || status != http.StatusCreated {
			return fmt.Errorf("PUT: got %d %s, %v; want 201", status, text, err)
		}
		if status, _, err := overTLS(client, n, http.MethodGet, "/-/backup", ""); err != nil || status != http.StatusOK {
			return fmt.Errorf("backup: got %d, %v; want 200", status, err)
		}
		return nil
	})
	applications := scrapeAsMonitor(t, startApplications(t)) // these metrics need tokens and Redis clients
	withDatabase := cluster.Start(t, 1).Node(0)
	must(t, withDatabase.Retry(http.MethodPut, "/-/databases/9?atomic=true", "").Expect(http.StatusOK))
	applications += withDatabase.Get("-/metrics").Body
	asked := allExpressions(t)
	if len(asked) < 40 {
		t.Fatalf("got %d expressions: they are not found", len(asked))
	}
	// A node reports a peer's clock skew only after an exchange that was fast enough to measure it.
	c.Await(time.Minute, "metrics that are asked for", func() error {
		_, text, err := overTLS(client, n, http.MethodGet, "/-/metrics", "")
		untold := []error{err}
		for where, expression := range asked {
			if err := checkExpression(text+applications, expression); err != nil {
				untold = append(untold, fmt.Errorf("%s: %w", where, err))
			}
		}
		return errors.Join(untold...)
	})
}

var (
	askedMetric = regexp.MustCompile(`\b((?:snakes|go|process)_\w+)(\{[^}]*(?:\{key\}"[^}]*)?\})?`)
	askedLabel  = regexp.MustCompile(`(\w+)="([^"]*)"`)
)

// checkExpression returns an error if a metric in an expression, with its labels, is missing from
// the scraped text.
func checkExpression(text, expression string) error {
	metrics := askedMetric.FindAllStringSubmatch(expression, -1)
	if len(metrics) == 0 && !strings.Contains(expression, `up{job="snakes"}`) {
		return fmt.Errorf("no metric in %s", expression)
	}
	for _, m := range metrics {
		labels := slices.DeleteFunc(askedLabel.FindAllString(m[2], -1), func(l string) bool { return strings.Contains(l, `="$`) })
		if !slices.ContainsFunc(strings.Split(text, "\n"), func(line string) bool {
			lacks := func(label string) bool { return !strings.Contains(line, label) }
			return (strings.HasPrefix(line, m[1]+"{") || strings.HasPrefix(line, m[1]+" ")) && !slices.ContainsFunc(labels, lacks)
		}) {
			return fmt.Errorf("nodes do not tell %s", m[0])
		}
	}
	return nil
}

func TestAlertRulesAreSound(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "promtool")
	if out, err := exec.Command("promtool", "check", "rules", rulesFile).CombinedOutput(); err != nil {
		t.Errorf("promtool check rules: %v\n%s", err, out)
	}
}

// prometheus is a running Prometheus server.
type prometheus struct{ url string }

// startPrometheus starts a Prometheus server that scrapes the targets and evaluates the alerts.
func startPrometheus(t *testing.T, every time.Duration, targets ...string) *prometheus {
	t.Helper()
	rules, err := filepath.Abs(rulesFile)
	must(t, err)
	config := fmt.Sprintf(`global: {scrape_interval: %[1]v, scrape_timeout: %[1]v, evaluation_interval: %[1]v}
rule_files: [%[2]s]
scrape_configs:
  - job_name: snakes
    metrics_path: /-/metrics
    static_configs: [{targets: ["%[3]s"]}]
`, every, rules, strings.Join(targets, `", "`))
	return startPrometheusIn(t, t.TempDir(), config)
}

// startPrometheusIn starts a Prometheus server with a configuration whose paths are relative to dir.
func startPrometheusIn(t *testing.T, dir, config string) *prometheus {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600))
	address := cluster.FreeAddress(t)
	cmd := exec.Command("prometheus", "--config.file="+filepath.Join(dir, "prometheus.yml"), "--web.listen-address="+address,
		"--storage.tsdb.path="+filepath.Join(dir, "tsdb"), "--log.level=warn")
	startServer(t, cmd, filepath.Join(dir, "log"))
	return &prometheus{"http://" + address}
}

// startServer starts a program that is killed when the test ends. A failed test shows its log.
func startServer(t *testing.T, cmd *exec.Cmd, logFile string) {
	t.Helper()
	log, err := os.Create(logFile)
	must(t, err)
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // its data is not needed
		_ = cmd.Wait()         // the error only reports the kill
		if t.Failed() {
			t.Logf("%s:\n%s", cmd.Args[0], readFile(t, log.Name()))
		}
		_ = log.Close() // only read from now on
	})
}

// query returns the labels of each result of an expression.
func (p *prometheus) query(expression string) ([]map[string]string, error) {
	response, err := http.Get(p.url + "/api/v1/query?query=" + url.QueryEscape(expression))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	var answer struct {
		Status string
		Data   struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.Unmarshal(body, &answer); err != nil || answer.Status != "success" {
		return nil, fmt.Errorf("got %.200q: %w", body, err)
	}
	var found []map[string]string
	for _, r := range answer.Data.Result {
		found = append(found, r.Metric)
	}
	return found, nil
}

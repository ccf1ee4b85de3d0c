//go:build e2e

package test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

var besideTime = flag.Duration("beside", 6*time.Second, "how long Prometheus looks at a healthy cluster; for a real try: 15m, with -timeout 1h")

// recording holds samples of each series that the alerts use. A missing sample is NaN.
type recording struct {
	took     time.Duration // from the first sample to the last
	looks    int
	series   map[string][]float64
	counters map[string]bool // by metric
}

var sample = regexp.MustCompile(`^(\w+)(?:\{(.*)\})? (\S+)$`)

// minSamples is the minimum number of samples, even on a slow machine. With only two or three, a
// gauge that fluctuates could appear to grow steadily.
const minSamples = 12

// recordMetrics reads the metrics of the nodes four times a second, until done returns true.
func recordMetrics(t *testing.T, nodes []*cluster.Node, done func() bool) *recording {
	t.Helper()
	asked := make(map[string]bool)
	for _, expression := range alertExpressions(t) {
		for _, m := range askedMetric.FindAllStringSubmatch(expression, -1) {
			asked[m[1]] = true
		}
	}
	r := &recording{series: make(map[string][]float64), counters: make(map[string]bool)}
	began := time.Now()
	for tick := time.NewTicker(250 * time.Millisecond); ; <-tick.C {
		r.took = time.Since(began)
		for _, n := range nodes {
			answer := n.Do(http.MethodGet, "/-/metrics", "")
			up := 0.0
			if answer.Status == http.StatusOK {
				up = 1
			}
			r.enter("up", n.Addr(), "", up)
			for line := range strings.Lines(answer.Body) {
				line = strings.TrimSpace(line)
				if f := strings.Fields(line); len(f) == 4 && f[1] == "TYPE" {
					r.counters[f[2]] = f[3] == "counter"
				}
				if m := sample.FindStringSubmatch(line); m != nil && asked[m[1]] {
					value, err := strconv.ParseFloat(m[3], 64)
					must(t, err)
					r.enter(m[1], n.Addr(), m[2], value)
				}
			}
		}
		r.looks++
		if done() && r.looks >= minSamples {
			return r
		}
	}
}

func (r *recording) enter(metric, instance, labels string, value float64) {
	id := fmt.Sprintf("%s{job=\"snakes\",instance=%q", metric, instance)
	if labels != "" {
		id += "," + labels
	}
	id += "}"
	for len(r.series[id]) < r.looks {
		r.series[id] = append(r.series[id], math.NaN())
	}
	r.series[id] = append(r.series[id], value)
}

// ruleTestTime is the period for alerts on the age of a tombstone or backup. They need a day to fire.
// The period is a quarter longer, because a busy machine does not record at a steady pace.
const ruleTestTime = 30 * time.Hour

// extrapolate returns the values of a series, one per minute, as if everything continued as it was
// recorded, in the notation of promtool. A series that has only grown, such as a counter or an age,
// grows on at that pace. All others repeat.
func (r *recording) extrapolate(id string) string {
	values, minutes := r.series[id], int(ruleTestTime.Minutes())
	first, last := values[0], values[len(values)-1]
	metric, _, _ := strings.Cut(id, "{")
	grows := true
	for i := 1; i < len(values); i++ {
		grows = grows && values[i] > values[i-1]
	}
	if grows || r.counters[strings.TrimSuffix(metric, "_bucket")] || strings.HasSuffix(metric, "_bucket") {
		return fmt.Sprintf("%g+%gx%d", first, (last-first)/r.took.Minutes(), minutes)
	}
	if slices.Min(values) == slices.Max(values) {
		return fmt.Sprintf("%g+0x%d", first, minutes)
	}
	text := make([]string, minutes)
	for i := range text {
		if v := values[i%len(values)]; math.IsNaN(v) {
			text[i] = "_"
		} else {
			text[i] = strconv.FormatFloat(v, 'g', -1, 64)
		}
	}
	return strings.Join(text, " ")
}

// firing is an alert and the address of the node for which it fires.
type firing struct{ alert, instance string }

// These alerts have causes that no other test here can produce on real nodes.
func TestAlertsFireForWhatNodesTell(t *testing.T) {
	t.Parallel()
	checkAlerts(t, sickMetrics, true, firing{"SnakesCertificateEnds", "sick"}, firing{"SnakesFileRefused", "sick"}, firing{"SnakesClockOff", "sick"}, firing{"SnakesDigestMismatch", "sick"}, firing{"SnakesDiskFull", "sick"}, firing{"SnakesDiskHangs", "sick"},
		firing{"SnakesOpenNode", "sick"}, firing{"SnakesTokenFilesDiffer", "sick"},
		firing{"SnakesDiskNearlyFull", "sick"}, firing{"SnakesPullsFail", "sick"}, firing{"SnakesSlowDisk", "sick"},
		firing{"SnakesMemoryFull", "sick"}, firing{"SnakesMemoryLow", "sick"}, firing{"SnakesExpiryBehind", "sick"}, firing{"SnakesTokenNearSizeLimit", "sick"})
}

func TestAReplicaThatIsTooSmallPagesNobody(t *testing.T) {
	t.Parallel()
	checkAlerts(t, map[string]string{
		`snakes_node_replica{instance="small"}`:    "1+0x1800",
		`snakes_index_rejecting{instance="small"}`: "1+0x1800",
		`snakes_node_writable{instance="small"}`:   "0+0x1800",
		`snakes_node_ready{instance="small"}`:      "0+0x1800",
	}, true, firing{"SnakesNotReady", "small"})
}

func TestOnlyALastingLagFiresAnAlert(t *testing.T) {
	t.Parallel()
	const series = `snakes_peer_lagging{instance="a",peer="c"}`
	checkAlerts(t, map[string]string{series: "0+0x60 1 1 1 0+0x1737"}, true)
	checkAlerts(t, map[string]string{series: strings.Repeat("1 1 1 0 ", 450) + "1"}, true, firing{"SnakesMemberLagging", ""})
}

func TestCrashesAndPanicsFireAnAlert(t *testing.T) {
	t.Parallel()
	const crashes, panics = `snakes_recent_crashes{instance="%s"}`, `snakes_panics_total{instance="%s"}`
	checkAlerts(t, map[string]string{
		fmt.Sprintf(crashes, "crashing"):  "0+0x60 1 2 stale 3 stale 4+0x8 0+0x1700",
		fmt.Sprintf(panics, "crashing"):   "0+0x64 1+0x1700",
		fmt.Sprintf(panics, "panicking"):  "0+0x60 1+0x1700",
		fmt.Sprintf(crashes, "power cut"): "0+0x60 stale 1+0x9 0+0x1700",
		fmt.Sprintf(crashes, "restarted"): "0+0x60 stale 0 stale 0 stale 0+0x1700",
		fmt.Sprintf(panics, "restarted"):  "5+0x60 stale 0+0x1700",
	}, true, firing{"SnakesNodeCrashing", "crashing"}, firing{"SnakesNodeCrashing", "panicking"})
}

func TestASecondClusterPagesOnlyIfTheContactLasts(t *testing.T) {
	t.Parallel()
	checkAlerts(t, map[string]string{
		`snakes_foreign_nodes{instance="lasting"}`: "0+0x60 2+0x1740",
		`snakes_foreign_nodes{instance="brief"}`:   "0+0x60 1 0+0x1739",
	}, true, firing{"SnakesTwoClusters", "lasting"})
}

func TestASuspectDatabaseFiresOneAlertForAllNodes(t *testing.T) {
	t.Parallel()
	checkAlerts(t, map[string]string{
		`snakes_atomic_suspect{instance="a",db="8"}`: "0+0x1800",
		`snakes_atomic_suspect{instance="a",db="9"}`: "0+0x60 1+0x1740",
		`snakes_atomic_suspect{instance="b",db="9"}`: "0+0x60 1+0x1740",
	}, true, firing{"SnakesDatabaseSuspect", ""})
}

func TestBlockedPurgingFiresOneAlertButNotForADepartedReplica(t *testing.T) {
	t.Parallel()
	checkAlerts(t, map[string]string{`snakes_purging_blocked_seconds{instance="a",peer="r"}`: "120+60x8 stale"}, true)
	checkAlerts(t, map[string]string{
		`snakes_purging_blocked_seconds{instance="a",peer="c"}`: "120+60x1800",
		`snakes_purging_blocked_seconds{instance="b",peer="c"}`: "120+60x1800",
	}, true, firing{"SnakesPurgingBlocked", ""})
}

func TestAnUnusableDatabasePagesUnlessItRecoversSoon(t *testing.T) {
	t.Parallel()
	checkAlerts(t, map[string]string{`snakes_atomic_unavailable{instance="a",db="8"}`: "0+0x60 1 0+0x1739"}, true)
	checkAlerts(t, map[string]string{
		`snakes_atomic_unavailable{instance="a",db="9"}`: "0+0x60 1+0x1740",
		`snakes_atomic_stalled{instance="b",db="9"}`:     "0+0x60 1+0x1740",
	}, true, firing{"SnakesDatabaseUnavailable", ""}, firing{"SnakesDatabaseStalled", ""})
}

func TestRedisAlertsIgnoreOccasionalErrorsAndSlowCommands(t *testing.T) {
	t.Parallel()
	// Of 1,000 commands per minute, the given number fail, get an error and take more than a second.
	series := func(bad int) map[string]string {
		all, some, rest := "0+1000x1800", fmt.Sprintf("0+%dx1800", bad), fmt.Sprintf("0+%dx1800", 1000-bad)
		return map[string]string{
			`snakes_redis_failures_total{instance="a"}`:                            some,
			`snakes_redis_command_duration_seconds_count{instance="a"}`:            all,
			`snakes_redis_command_duration_seconds_bucket{instance="a",le="0.1"}`:  rest,
			`snakes_redis_command_duration_seconds_bucket{instance="a",le="1"}`:    rest,
			`snakes_redis_command_duration_seconds_bucket{instance="a",le="+Inf"}`: all,
			`snakes_database_errors_total{instance="a",db="9"}`:                    some,
			`snakes_database_commands_total{instance="a",db="9"}`:                  all,
			`snakes_database_errors_total{instance="a",db="0"}`:                    "0+1x1800",
			`snakes_database_commands_total{instance="a",db="0"}`:                  "0+1x1800",
		}
	}
	checkAlerts(t, series(5), true)
	checkAlerts(t, series(100), true,
		firing{"SnakesRedisFailures", "a"}, firing{"SnakesRedisSlow", "a"}, firing{"SnakesRedisErrors", ""})
}

func TestBackupAlertsUseTheNewestBackupOfAnyNode(t *testing.T) {
	t.Parallel()
	const ageA, ageB = `snakes_backup_age_seconds{instance="a"}`, `snakes_backup_age_seconds{instance="b"}`
	const interval = `snakes_backup_interval_seconds{instance="a"}`
	overdue := firing{"SnakesBackupOverdue", ""}
	checkAlerts(t, map[string]string{interval: "3600+0x1800", ageA: "0+60x1800", ageB: "7000+0x1800"}, true)
	checkAlerts(t, map[string]string{
		interval: "3600+0x1800", ageA: "0+60x1800",
		`snakes_backups_total{instance="a",kind="scheduled",result="failed"}`: "0+0x60 1+0x1740",
	}, true, overdue, firing{"SnakesBackupFailed", "a"})
	// Without a schedule, manual backups may be two days old.
	checkAlertsFor(t, ruleTestTime, map[string]string{interval: "0+0x1800", ageA: "0+60x1800"}, true)
	checkAlertsFor(t, ruleTestTime, map[string]string{interval: "0+0x1800", ageA: "86400+60x1800"}, true, overdue)
}

// The metrics of unreachable nodes are stale, so only their absence can trigger an alert.
func TestSomebodyIsPagedWhenNoNodeAnswers(t *testing.T) {
	t.Parallel()
	const nodeA, nodeB = `up{job="snakes",instance="a"}`, `up{job="snakes",instance="b"}`
	all, a, b := firing{"SnakesAllDown", ""}, firing{"SnakesNodeDown", "a"}, firing{"SnakesNodeDown", "b"}
	checkAlerts(t, map[string]string{nodeA: "1+0x60 0+0x1740", nodeB: "1+0x70 0+0x1730"}, true, all, a, b)
	checkAlerts(t, map[string]string{nodeA: "0+0x1800"}, true, all, a)
	checkAlerts(t, map[string]string{`up{job="other",instance="c"}`: "1+0x1800"}, true, all) // no targets
	checkAlerts(t, map[string]string{nodeA: "0+0x1800", nodeB: "1+0x1800"}, true, a)
}

// The series model a rolling restart under load, a single failure on an idle node, and a lasting
// failure rate of 2%. Only the last must fire.
func TestRefusedRequestsPageOnlyWhileTheyGoOn(t *testing.T) {
	t.Parallel()
	const requests = `snakes_quorum_requests_total{instance="%s",op="put",outcome="%s"}`
	checkAlerts(t, map[string]string{
		fmt.Sprintf(requests, "restarts", "ok"):      "0+1000x1800",
		fmt.Sprintf(requests, "restarts", "too_few"): "0+0x60 0+50x4 200+0x1700",
		fmt.Sprintf(requests, "idle", "ok"):          "0+1x1800",
		fmt.Sprintf(requests, "idle", "unknown"):     "0+0x60 1+0x1700",
		fmt.Sprintf(requests, "ill", "ok"):           "0+49x1800",
		fmt.Sprintf(requests, "ill", "too_few"):      "0+1x1800",
	}, true, firing{"SnakesQuorumMissed", "ill"})
}

// Every alert needs a test in this file that makes it fire.
func TestEachAlertIsTried(t *testing.T) {
	for alert := range alertExpressions(t) {
		if !strings.Contains(readFile(t, "alerts_test.go"), `"`+alert+`"`) {
			t.Errorf("nothing here makes %s fire", alert)
		}
	}
}

// checkAlerts evaluates the first three hours of the series, because a whole day takes seconds of CPU time.
// That covers a change after one hour, followed by the longest range and the longest "for" of any rule.
func checkAlerts(t *testing.T, series map[string]string, exactly bool, want ...firing) {
	t.Helper()
	checkAlertsFor(t, 3*time.Hour, series, exactly, want...)
}

// checkAlertsFor uses promtool to check that the alerts in want fire within the period.
// If exactly is set, no other alert may fire. A node is up unless series overrides that.
func checkAlertsFor(t *testing.T, period time.Duration, series map[string]string, exactly bool, want ...firing) {
	t.Helper()
	cluster.NeedPrograms(t, "promtool")
	type m map[string]any
	rules, err := filepath.Abs(rulesFile)
	must(t, err)
	const fired = `group by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"%s}[%dh]))`
	hours := int(period.Hours())
	ask := func(which string, want ...firing) m {
		samples := []m{}
		for _, f := range want {
			labels := fmt.Sprintf("{alertname=%q, instance=%q}", f.alert, f.instance)
			if f.instance == "" {
				labels = fmt.Sprintf("{alertname=%q}", f.alert)
			}
			samples = append(samples, m{"labels": labels, "value": 1})
		}
		return m{"expr": fmt.Sprintf(fired, which, hours), "eval_time": fmt.Sprint(hours, "h"), "exp_samples": samples}
	}
	var asked, input []m
	for _, f := range want {
		asked = append(asked, ask(fmt.Sprintf(",alertname=%q,instance=%q", f.alert, f.instance), f))
	}
	if exactly {
		asked = append(asked, ask("", want...))
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(series)), func(id string) bool { return strings.HasPrefix(id, "up{") }) {
		input = append(input, m{"series": `up{job="snakes",instance="well"}`, "values": "1+0x1800"})
	}
	for _, id := range slices.Sorted(maps.Keys(series)) {
		input = append(input, m{"series": id, "values": series[id]})
	}
	text, err := json.Marshal(m{ // JSON is valid YAML
		"rule_files": []string{rules}, "evaluation_interval": "1m",
		"tests": []m{{"interval": "1m", "input_series": input, "promql_expr_test": asked}},
	})
	must(t, err)
	file := filepath.Join(t.TempDir(), "test.yml")
	must(t, os.WriteFile(file, text, 0o600))
	if out, err := exec.Command("promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool test rules: %v\n%s", err, out)
	}
}

// extrapolateAll returns all series of a recording, extrapolated for a day.
func (r *recording) extrapolateAll() map[string]string {
	series := make(map[string]string)
	for id := range r.series {
		series[id] = r.extrapolate(id)
	}
	return series
}

// sickMetrics are metrics of nodes with problems that this test cannot cause: a wrong clock, a
// slow, full or hanging disk, data that cannot be fetched, and records that differ from those of
// others.
var sickMetrics = map[string]string{
	`snakes_token_bytes{instance="sick",token="shop"}`:                       "95+0x1800",
	`snakes_token_max_bytes{instance="sick",token="shop"}`:                   "100+0x1800",
	`snakes_token_bytes{instance="cache",token="pages"}`:                     "95+0x1800",
	`snakes_token_max_bytes{instance="cache",token="pages"}`:                 "100+0x1800",
	`snakes_token_evicted_keys_total{instance="cache",token="pages"}`:        "0+1x1800",
	`snakes_certificate_left_ratio{instance="sick"}`:                         "0.29+0x1500",
	`snakes_certificate_left_ratio{instance="renewed"}`:                      "0.32+0x1500",
	`snakes_nodes_open_to_clients{instance="sick"}`:                          "1+0x1500",
	`snakes_members_with_other_tokens{instance="sick"}`:                      "1+0x1500",
	`snakes_node_files_refused{instance="sick"}`:                             "1+0x1500",
	`snakes_clock_agrees{instance="sick"}`:                                   "0+0x1500",
	`snakes_disk_full{instance="sick"}`:                                      "1+0x1500",
	`snakes_index_rejecting{instance="sick"}`:                                "1+0x1500",
	`snakes_index_bytes{instance="sick"}`:                                    "80+0x1500",
	`snakes_index_limit_bytes{instance="sick"}`:                              "100+0x1500",
	`snakes_expiry_lag_seconds{instance="sick"}`:                             "61+0x1500",
	`snakes_disk_hangs{instance="sick"}`:                                     "1+0x1500",
	`snakes_disk_left_ratio{instance="sick",of="inodes"}`:                    "0.04+0x1500",
	`snakes_disk_left_ratio{instance="sick",of="room"}`:                      "0.5+0x1500",
	`snakes_digest_mismatches_total{instance="sick"}`:                        "0+1x1500",
	`snakes_sync_pulls_total{instance="sick",result="failed"}`:               "0+1x1500",
	`snakes_journal_sync_duration_seconds_bucket{instance="sick",le="0.5"}`:  "0+0x1500",
	`snakes_journal_sync_duration_seconds_bucket{instance="sick",le="1"}`:    "0+9x1500",
	`snakes_journal_sync_duration_seconds_bucket{instance="sick",le="+Inf"}`: "0+9x1500",
}

// startWork starts clients that write up to 40 values and delete two per second, through all nodes
// in turn. They stop when end is called or the test finishes.
func startWork(t *testing.T, nodes []*cluster.Node) (end func()) {
	i := 0
	end = sync.OnceFunc(cluster.Repeat(time.Second/40, func() {
		n, key := nodes[i%len(nodes)], fmt.Sprint("key", i%1000)
		err := n.Put(key, fmt.Sprint(i)).Expect(http.StatusCreated)
		if i%20 == 0 {
			err = errors.Join(err, n.Delete(key).Expect(http.StatusNoContent))
		}
		if err != nil {
			t.Error(err)
		}
		i++
	}))
	t.Cleanup(end)
	return end
}

// Three healthy nodes serve writes and deletes, and no alert may fire in a day of that load. The
// test then corrupts files, makes a disk fail and kills a node.
func TestEachAlertFiresForItsCauseAlone(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "prometheus", "promtool")
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--checkpoint-size", "1MiB", "--tombstone-age", "1s"}})
	c.Start()
	damaged, latched, killed := c.Node(0), c.Node(1), c.Node(2)
	end := startWork(t, c.Nodes())
	p := startPrometheus(t, min(*besideTime/10, 15*time.Second), damaged.Addr(), latched.Addr(), killed.Addr())
	until := time.Now().Add(*besideTime)
	well := recordMetrics(t, c.Nodes(), func() bool { return time.Now().After(until) })
	end()
	day := well.extrapolateAll()
	// Ignore the speed and the free space of the test machine's disk.
	maps.DeleteFunc(day, func(id, _ string) bool {
		return strings.HasPrefix(id, "snakes_journal_sync_") || strings.HasPrefix(id, "snakes_disk_left_") ||
			strings.HasPrefix(id, "snakes_index_bytes") // it grows only until all keys exist
	})
	checkAlertsFor(t, ruleTestTime, day, true)
	if up, err := p.query("snakes_node_ready == 1"); err != nil || len(up) != 3 {
		t.Errorf("Prometheus sees as ready: %v, %v, want three nodes", up, err)
	}
	if alerts, err := p.query(fmt.Sprintf(`max_over_time(ALERTS{alertstate="firing"}[%v])`, *besideTime)); err != nil || len(alerts) > 0 {
		t.Errorf("while all are well: got %v, %v, want no alert", alerts, err)
	}
	// Wait for the earlier tombstones to be collected, so that all later ones have the same age.
	c.Await(time.Minute, "marks of deleted keys to go", func() error { return checkMetric(damaged, `snakes_tombstones 0`) })
	// The value is too large for a node's cache.
	large := strings.Repeat("v", 1<<20)
	must(t, damaged.Put("damaged", large).Expect(201))
	file := fileOf(t, damaged, "damaged")
	content := []byte(readFile(t, file))
	content[len(content)-1] ^= 1
	must(t, os.WriteFile(file, content, 0o600))
	must(t, os.RemoveAll(filepath.Join(latched.Data, "journal"))) // the next checkpoint needs it
	for _, key := range []string{"large1", "large2", "large3"} {
		must(t, damaged.Put(key, large).Expect(201))
	}
	killed.Kill()
	must(t, damaged.Put("new?w=1", "lost to the others").Expect(201))
	must(t, damaged.Delete("large1?w=1").Expect(204))
	c.Await(time.Minute, "what is wrong to show", func() error {
		return errors.Join(checkMetric(damaged, `snakes_peer_behind_seconds{peer="n2"} [1-9]`), checkMetric(damaged, `snakes_tombstones_waiting_seconds{peer="n2"} [1-9]`),
			checkMetric(damaged, `snakes_peer_live{peer="n2"} 0`), checkMetric(latched, `snakes_disk_latched 1`), checkMetric(latched, `snakes_node_ready 0`))
	})
	until = time.Now().Add(3 * time.Second)
	ill := recordMetrics(t, c.Nodes(), func() bool {
		damaged.Put("new", "too few can take it")
		damaged.Get("damaged?r=one")
		return time.Now().After(until)
	})
	checkAlertsFor(t, ruleTestTime, ill.extrapolateAll(), false, firing{"SnakesDamagedRecords", damaged.Addr()},
		firing{"SnakesDiskFailed", latched.Addr()}, firing{"SnakesNotReady", latched.Addr()}, firing{"SnakesNoWrites", latched.Addr()},
		firing{"SnakesNodeDown", killed.Addr()}, firing{"SnakesMemberOut", damaged.Addr()}, firing{"SnakesQuorumMissed", damaged.Addr()},
		firing{"SnakesBehind", damaged.Addr()}, firing{"SnakesTombstonesWait", damaged.Addr()})
}

// checkMetric returns an error unless a node has a metric that matches a regular expression.
func checkMetric(n *cluster.Node, metric string) error {
	if text := n.Do(http.MethodGet, "/-/metrics", "").Body; !regexp.MustCompile(`(?m)^` + metric).MatchString(text) {
		return fmt.Errorf("%s does not tell %s", n, metric)
	}
	return nil
}

// fileOf waits until the file of a key exists and no flush is pending, and returns its path.
func fileOf(t *testing.T, n *cluster.Node, key string) (file string) {
	t.Helper()
	cluster.Await(t, time.Minute, "the file of "+key, func() error {
		found, err := filepath.Glob(filepath.Join(n.Data, "keys", "*", key))
		if err != nil || len(found) != 1 {
			return fmt.Errorf("found %q, %v", found, err)
		}
		file = found[0]
		if !strings.Contains(n.Do(http.MethodGet, "/-/metrics", "").Body, "\nsnakes_unfiled_records 0\n") {
			return errors.New("records wait to be written to files")
		}
		return nil
	})
	return file
}

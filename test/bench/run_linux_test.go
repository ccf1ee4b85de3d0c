//go:build e2e

package main

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// TestWorkloadsRunOnRealProcesses does a very short run with snakes, as two builds, and with
// net/http.
func TestWorkloadsRunOnRealProcesses(t *testing.T) {
	out, binary := t.TempDir(), buildSnakes(t)
	var stdout, stderr bytes.Buffer
	err := run(t.Context(), []string{
		"-parts", "floor,work,apps,scans,expiry,pubsub", "-churn", "200ms", "-scanned", "300", "-work", "(GET r=1|PUT w=3), 256 B, 1 conn$|PUT.*down|^atomic: HGET, 1,000 m|XACK|^MGET|^SET NX|64 publishers|^SET, no", "-connections", "1", "-keys", "20",
		"-duration", "100ms", "-warmup", "100ms", "-rounds", "1", "-valkey", "", "-etcd", "", "-dir", t.TempDir(), "-out", out, "-binary", binary, "-other", binary,
	}, &stdout, &stderr)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr.String())
	}
	for _, want := range []string{
		"\n| GET r=1, 256 B, 1 conn ", "\n| PUT w=3, 256 B, 1 conn ", "\n| PUT w=quorum, 256 B, 64 conn, one of three down ", "| bare ", "| other ", "| snakes / other |",
		"| × fresh |", "| mass expiry took |", "\n| SCAN COUNT 1000 beside writers | other ", "\n| KEYS with one result beside 20,000 tombstones | snakes ",
		"\n| atomic: XADD, XREADGROUP and XACK ",
		"\n| MGET of 100 keys ", "\n| atomic: HGET, 1,000 members ", "\n| SET NX, then release by script | other ",
		"\n| PUBLISH, 64 publishers, 1 subscriber | snakes ", "\n| SET, notifications enabled, a subscriber on each node | snakes ",
	} {
		if !strings.Contains(regexp.MustCompile(" +").ReplaceAllString(stdout.String(), " "), want) {
			t.Errorf("got no %q in\n%s", want, stdout.String())
		}
	}
	if _, err := os.Stat(filepath.Join(out, "RESULTS.md")); err != nil {
		t.Error(err)
	}
}

// Every request needs another node, so no latency can be far below the configured round-trip time.
func TestLatencyIncludesTheDelayOfTheLinks(t *testing.T) {
	if _, err := cluster.NewPrivateNetwork(t); err != nil {
		cluster.SkipMissing(t, "%v", err)
	}
	var stdout, stderr bytes.Buffer
	err := run(t.Context(), []string{
		"-parts", "latency", "-links", "10", "-work", "BRPOP|plain keys.*three nodes", "-keys", "200", "-duration", "1s",
		"-warmup", "100ms", "-rounds", "1", "-valkey", "", "-etcd", "", "-other", "", "-dir", t.TempDir(), "-out", "",
		"-binary", buildSnakes(t),
	}, &stdout, &stderr)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr.String())
	}
	rows := regexp.MustCompile(`(?m)^\| +(\S+) ms \|.*\| snakes \|([^|]+)\|`).FindAllStringSubmatch(stdout.String(), -1)
	if len(rows) != 2 {
		t.Fatalf("got %d rows, want 2:\n%s", len(rows), stdout.String())
	}
	for _, row := range rows {
		link := row[1]
		read := strings.Fields(row[2])[0]
		for _, text := range []string{link, read} {
			if ms, err := strconv.ParseFloat(text, 64); err != nil || ms < 9 {
				t.Errorf("got %s ms, want at least 9: %s\n%s", text, row[0], stderr.String())
			}
		}
	}
}

func TestPipelinesReportEachKindOfRequest(t *testing.T) {
	if _, err := cluster.NewPrivateNetwork(t); err != nil {
		cluster.SkipMissing(t, "%v", err)
	}
	var stdout, stderr bytes.Buffer
	err := run(t.Context(), []string{
		"-parts", "pipelines", "-links", "2", "-duration", "100ms", "-warmup", "100ms", "-rounds", "1",
		"-valkey", "", "-etcd", "", "-other", "", "-dir", t.TempDir(), "-out", "", "-binary", buildSnakes(t),
	}, &stdout, &stderr)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr.String())
	}
	for _, request := range pipelinedRequests {
		if !regexp.MustCompile(`\| +` + request + ` +\| +[1-9]`).MatchString(stdout.String()) {
			t.Errorf("no rate for %q:\n%s", request, stdout.String())
		}
	}
}

func TestSizingMeasuresTrafficAndIndexGrowth(t *testing.T) {
	if _, err := cluster.NewPrivateNetwork(t); err != nil {
		cluster.SkipMissing(t, "%v", err)
	}
	b := &bench{dir: t.TempDir()}
	b.duration = 200 * time.Millisecond
	b.idleTime = minDuration
	b.keys = 500
	traffic, footprint, err := b.measureSizing(t.Context(), buildSnakes(t))
	if err != nil {
		t.Fatal(err)
	}
	column := func(results *table, index int) map[string]int {
		values := make(map[string]int)
		for _, row := range results.rows {
			values[row[0]], err = strconv.Atoi(strings.ReplaceAll(row[index], ",", ""))
			cluster.Must(t, err)
		}
		return values
	}
	if column(traffic, 2)["SET of 4 KB"] < 2*4000 {
		t.Errorf("a write must reach two other members:\n%s", traffic)
	}
	sizes := column(footprint, 1)
	for _, row := range footprintRows {
		if sizes[row.name] < row.keySize {
			t.Errorf("each %s must take at least the bytes of its name:\n%s", row.name, footprint)
		}
	}
}

func TestCommandsRunOnANodeAndOnValkey(t *testing.T) {
	if _, err := exec.LookPath("valkey-server"); err != nil {
		cluster.SkipMissing(t, "%v", err)
	}
	b := &bench{dir: t.TempDir(), progress: io.Discard, chosen: regexp.MustCompile("^(GET|HSET), 1,000 ")}
	b.valkey = "valkey-server"
	b.rowTime = time.Millisecond
	rivals, err := b.findRivals(t.Context())
	cluster.Must(t, err)
	costs, err := b.measureCommands(t.Context(), buildSnakes(t), rivals)
	if err != nil || len(costs) != 2 {
		t.Fatalf("got %d rows and the error %v, want 2 rows", len(costs), err)
	}
	for _, c := range costs {
		if c.snakes <= 0 || c.valkey <= 0 {
			t.Errorf("%s took %v and %v µs, want positive times", c, c.snakes, c.valkey)
		}
	}
}

// The measurement itself would take minutes, so this test only sends each row once.
func TestEveryCommandRowSucceeds(t *testing.T) {
	dir := t.TempDir()
	node, err := startSingle(t.Context(), "snakes", dir, buildSnakes(t),
		"--data", filepath.Join(dir, "data"))
	cluster.Must(t, err)
	defer node.close()
	for _, row := range planCommands() {
		row.queue(node.client)
		if _, err := node.client.roundTrip(); err != nil {
			t.Fatalf("%s: %v", row, err)
		}
	}
}

func buildSnakes(t testing.TB) string {
	t.Helper()
	cluster.TrackSources(t)
	binary := filepath.Join(t.TempDir(), "snakes")
	// linked already for other packages, see cluster.Binary
	if output, err := exec.Command("go", "run", "-exec", "cp", snakesPackage, binary).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return binary
}

func TestConfigurationWorkloadsRunOnRealProcesses(t *testing.T) {
	var stdout, stderr bytes.Buffer
	err := run(t.Context(), []string{
		"-parts", "crowds", "-work", "^1 watch|batch", "-duration", "200ms", "-valkey", "", "-etcd", "", "-other", "",
		"-dir", t.TempDir(), "-out", "", "-binary", buildSnakes(t),
	}, &stdout, &stderr)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr.String())
	}
	if rows := regexp.MustCompile(`(?m)^\| +\d .*median.*\| snakes +\| +\d`).FindAllString(stdout.String(), -1); len(rows) != 5 {
		t.Errorf("got %d rows with a result, want 5:\n%s", len(rows), stdout.String())
	}
}

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/test/bench/machine"
	"github.com/protocol7/snakes/test/support/release"
)

var update = flag.Bool("update", false, "write the golden files")

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == bareFlag {
		fmt.Fprintln(os.Stderr, serveBare(os.Args[2]))
		os.Exit(1)
	}
	goleak.VerifyTestMain(m)
}

func TestWorkloadsHaveDistinctNames(t *testing.T) {
	workloads := planWorkloads([]int{16, 256, 16 << 10, 256 << 10}, []int{1, 64, 256})
	seen := make(map[string]bool)
	for i, c := range workloads {
		if seen[c.name()] {
			t.Errorf("two workloads are called %s", c.name())
		}
		seen[c.name()] = true
		if i > 0 && workloads[i-1].down && !c.down {
			t.Errorf("%s comes after a workload with a node down", c.name())
		}
	}
	for _, want := range []string{
		"PUT w=3, 256 B, 1 conn", "PUT w=3, 256 B, 256 conn", "PUT w=quorum, 256 B, 64 conn", "PUT w=1, 256 B, 64 conn",
		"GET r=3, 256 B, 64 conn", "GET r=1, 256 B, 256 conn", "MIX 95/5 zipf r=w=3, 256 B, 64 conn", "PUT w=3, 16 B, 64 conn",
		"PUT w=3, 16 KiB, 64 conn", "PUT w=3, 256 KiB, 64 conn", "PUT w=3, 256 B, 64 conn, fresh keys",
		"PUT w=quorum, 256 B, 64 conn, one of three down",
	} {
		if !seen[want] {
			t.Errorf("there is no %s", want)
		}
	}
}

func TestGoalsAreMeasuredByThePlan(t *testing.T) {
	r := &report{rivals: []rival{{name: "other", version: release.Previous().Commit[:commitDigits]}}}
	for _, c := range planWorkloads([]int{256}, []int{1, 64}) {
		o := outcome{c, make(map[string]*sample)}
		for _, name := range systems {
			if c.runsOn(name, c.isMain()) {
				o.samples[name] = someSample(t, 100, time.Second)
			}
		}
		r.outcomes = append(r.outcomes, o)
	}
	goals := new(table)
	r.addWorkloadGoals(goals)
	for _, row := range goals.rows {
		if row[3] == notMeasured {
			t.Errorf("%s (%s) is not measured", row[0], row[1])
		}
	}
	if len(goals.rows) != 14 {
		t.Errorf("got %d goals, want 14", len(goals.rows))
	}
}

// someSample returns the results of n requests that an HTTP server has answered.
func someSample(t *testing.T, n uint64, elapsed time.Duration) *sample {
	t.Helper()
	s := &sample{Result: someResult(t, n, elapsed), cpu: time.Duration(n) * 50 * time.Microsecond, client: time.Duration(n) * 10 * time.Microsecond}
	s.memory = 30e6
	return s
}

func someResult(t *testing.T, n uint64, elapsed time.Duration) load.Result {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	l, err := load.Start(t.Context(), load.Config{Servers: []string{server.URL}, Connections: 1, Requests: n})
	if err != nil {
		t.Fatal(err)
	}
	result := l.Wait()
	result.Elapsed = elapsed
	return result
}

func TestGoalsAreMetOrMissedByWhatWasMeasured(t *testing.T) {
	put := workload{op: load.Put, level: "3", size: baseSize, connections: baseConnections}
	for _, test := range []struct {
		snakes, valkey uint64
		want           string
	}{{91, 100, "met"}, {89, 100, "missed"}} {
		r := &report{outcomes: []outcome{{put, map[string]*sample{
			"snakes": someSample(t, test.snakes, time.Second), "valkey": someSample(t, test.valkey, time.Second),
		}}}}
		if row := r.goalTable().rows[0]; row[3] != test.want {
			t.Errorf("%d against %d: got %v, want %s", test.snakes, test.valkey, row, test.want)
		}
	}
	r := &report{
		growth: &growth{
			wanted: 1_000_000, idle: []idle{{cpu: 0.004, memory: 29e6}}, afterRestart: 230e6, stages: []stage{{keys: fewKeys}, {keys: 1_000_000}},
			stopped: time.Second, killed: 4 * time.Second, digest: latencies{time.Millisecond}, members: latencies{time.Millisecond},
			page: latencies{20 * time.Millisecond}, pageBytes: 13_000,
		},
	}
	verdicts := make(map[string]string)
	for _, row := range r.goalTable().rows {
		verdicts[row[0]+": "+row[1]] = row[3]
	}
	for goal, want := range map[string]string{
		"1,000,000 keys: ready ≤ 3 s after restart":            "missed",
		"1,000,000 keys: digest and members ≤ 5 ms (p99)":      "met",
		"1,000,000 keys: memory ≤ 200 B a key, without values": "missed",
		"idle, no keys: ≤ 0.5 % of a core, ≤ 30 MB, no writes": "met",
		"PUT w=3, 256 B, 64 conn: ≥ 0.9 × valkey":              notMeasured,
	} {
		if verdicts[goal] != want {
			t.Errorf("%s: got %q, want %q", goal, verdicts[goal], want)
		}
	}
}

func TestProcessorTimeIsComparedWithThePreviousReleaseAndNoOther(t *testing.T) {
	put := workload{op: load.Put, level: "3", size: baseSize, connections: baseConnections}
	for _, test := range []struct {
		commit string
		cpu    time.Duration // of 100 requests, which take the other build 100 ms
		want   string
	}{
		{release.Previous().Commit[:commitDigits], 110 * time.Millisecond, "met"},
		{release.Previous().Commit[:commitDigits], 111 * time.Millisecond, "missed"},
		{"0123456789", 65 * time.Millisecond, notMeasured},
		{"", 65 * time.Millisecond, notMeasured},
	} {
		now, then := someSample(t, 100, time.Second), someSample(t, 100, time.Second)
		now.cpu, then.cpu = test.cpu, 100*time.Millisecond
		r := &report{rivals: []rival{{name: "other", version: test.commit}}, outcomes: []outcome{{put, map[string]*sample{"snakes": now, "other": then}}}}
		goals := new(table)
		r.addWorkloadGoals(goals)
		if row := goals.rows[len(goals.rows)-1]; row[3] != test.want || !strings.Contains(row[1], "previous release") {
			t.Errorf("%v against commit %q: got %v, want %s", test.cpu, test.commit, row, test.want)
		}
	}
}

func TestFewKeysDoNotTellWhatMemoryEachTakes(t *testing.T) {
	for keys, want := range map[uint64]string{manyKeys - 1: notMeasured, manyKeys: "met"} {
		r := &report{growth: &growth{wanted: keys, idle: []idle{{memory: 33e6}}, afterRestart: 32e6, stages: []stage{{keys: fewKeys}, {keys: keys}}}}
		goals := new(table)
		r.addGrowthGoals(goals)
		i := slices.IndexFunc(goals.rows, func(row []string) bool { return strings.HasPrefix(row[1], "memory") })
		if i < 0 || goals.rows[i][3] != want {
			t.Errorf("%d keys: got %v, want %s", keys, goals.rows, want)
		}
	}
}

func TestMetricsAreFoundByTheirWholeName(t *testing.T) {
	const text = "# TYPE go_x gauge\ngo_x_total 7\ngo_x 1.5e+06\n"
	if got, err := parseMetric([]byte(text), "go_x"); got != 1.5e6 || err != nil {
		t.Errorf("got %v, %v, want 1500000", got, err)
	}
	if got, err := parseMetric([]byte(text), "go_"); err == nil {
		t.Errorf("got %v for a part of a name, want an error", got)
	}
}

// fixed returns a report with figures that do not depend on this machine.
func fixed() *report {
	put, get := workload{op: load.Put, level: "3", size: 256, connections: 64}, workload{op: load.Get, level: "1", size: 256, connections: 64}
	window := func(failed map[string]uint64) load.Result { return load.Result{Elapsed: time.Second, Failed: failed} }
	return &report{
		machine: machine.Machine{
			Processor: "A processor", Cores: 2, Memory: "4 GiB", Kernel: "Linux 6.1 amd64", FileSystem: "tmpfs", Go: "go1.26",
		},
		rivals:   []rival{{name: "other", version: "0123456789ab"}, {name: "valkey", version: "8.0.1"}, {name: "etcd"}},
		settings: " -quick", day: "2026-11-22", took: 90 * time.Second,
		floor: floor{latencies{time.Millisecond}, latencies{100 * time.Microsecond, 2500 * time.Microsecond}},
		outcomes: []outcome{
			{put, map[string]*sample{
				"snakes": {Result: window(map[string]uint64{"503": 2}), written: 4096, stored: 1024, memory: 31e6, rounds: []float64{9000, 10000, 15000}},
			}},
			{get, map[string]*sample{"snakes": {memory: 31e6, rounds: []float64{20000}}, "bare": {memory: 12e6, rounds: []float64{25000}}}},
		},
		growth: &growth{
			idle: []idle{{cpu: 0.0031, memory: 21e6, over: 10 * time.Second}}, stages: []stage{{keys: 10_000, memory: 40e6}, {keys: 500_000, memory: 200e6}},
			started: 1500 * time.Millisecond,
			wanted:  1_000_000, stopped: 1234 * time.Millisecond, killed: 2 * time.Second, afterRestart: 150e6,
			digest: latencies{800 * time.Microsecond}, members: latencies{time.Millisecond},
			page: latencies{60 * time.Millisecond}, pageBytes: 13_000,
		},
		problems: []error{errors.New("keys: it broke\nin the middle")},
	}
}

func TestReportIsTheSameTextAsBefore(t *testing.T) {
	path := filepath.Join("testdata", "RESULTS.md")
	got := fixed().Markdown()
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("got another report; run with -update if it is right:\n%s", got)
	}
}

func TestThroughputIsTheMedianOfRoundsAndAllElseAddsUp(t *testing.T) {
	var s sample
	for i, want := range []float64{300, 200, 300, 350} { // after each round
		round := *someSample(t, []uint64{300, 100, 500, 400}[i], time.Second)
		round.written, round.stored = 10, 1
		s.addRound(round)
		if got := s.Throughput(); got != want {
			t.Errorf("got %v/s after %v, want %v", got, s.rounds, want)
		}
	}
	if s.Requests() != 1300 || s.perRequest(s.cpu) != 50*time.Microsecond || s.writeAmplification() != 10 {
		t.Errorf("got %d requests, %v each, %v written", s.Requests(), s.perRequest(s.cpu), s.writeAmplification())
	}
}

func TestDeviceCountsSectorsWritten(t *testing.T) {
	const text = "  100 2 3000 4   200 6 7000 8   0 9 10  0 0 0 0 0 0\n"
	if got, err := parseDevice(text); err != nil || got != 7000*512 {
		t.Errorf("got %d, %v; want %d", got, err, 7000*512)
	}
	for _, text := range []string{"", "1 2 3 4 5 6 7", "1 2 3 4 5 6 x 8 9 10 11"} {
		if got, err := parseDevice(text); err == nil {
			t.Errorf("%q: got %d, want an error", text, got)
		}
	}
}

func TestSettingsThatMakeNoSenseAreRefused(t *testing.T) {
	for _, args := range []string{
		"-parts nonsense", "-sizes 0", "-sizes 1,x", "-connections 0", "-work (", "-duration 1ms", "-rounds 0", "-many 10000", "now", "-nonsense",
	} {
		var stderr strings.Builder
		if err := run(t.Context(), strings.Fields(args), io.Discard, &stderr); !errors.Is(err, errUsage) || stderr.Len() == 0 {
			t.Errorf("%s: got %v, %q; want a usage error in words", args, err, stderr.String())
		}
	}
}

func TestQuickIsBeatenByFlags(t *testing.T) {
	var b bench
	f := newFlags(&b.settings, io.Discard)
	if err := f.Parse([]string{"-quick", "-duration", "5s", "-sizes", "16"}); err != nil {
		t.Fatal(err)
	}
	b.applyQuick(f)
	if err := b.checkSettings(nil); err != nil {
		t.Fatal(err)
	}
	if named := (workload{op: load.Put, level: "3", size: 16, connections: 64}).name(); !b.chosen.MatchString(named) {
		t.Errorf("%s is not measured", named)
	}
	if b.duration != 5*time.Second || !slices.Equal(b.sizes, []int{16}) || b.rounds != 1 {
		t.Errorf("got %v, sizes %v, %d rounds", b.duration, b.sizes, b.rounds)
	}
}

func TestReportsDoNotNamePlacesOfThisMachine(t *testing.T) {
	args := []string{"-quick", "-dir", "/home/me/data", "-out=/home/me/out", "-work", "GET r=1", "--etcd", "/home/me/etcd", "-valkey", "/home/me/valkey", "-other=/home/me/before"}
	if got, want := formatArgs(args), " -quick -work 'GET r=1'"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestACancelledRunEndsSoonAndRemovesItsData(t *testing.T) {
	dir := t.TempDir()
	ctx, end := context.WithCancelCause(t.Context())
	end(errInterrupted)
	err := run(ctx, []string{"-parts", "floor", "-binary", "unused", "-etcd", "", "-dir", dir, "-out", ""}, io.Discard, io.Discard)
	if !errors.Is(err, errInterrupted) {
		t.Errorf("got %v, want that it was interrupted", err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("left %v, %v; want nothing", entries, err)
	}
}

package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/protocol7/snakes/node/client/load"
	"github.com/protocol7/snakes/test/bench/machine"
	"github.com/protocol7/snakes/test/release"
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
	healthy, late := someResult(t, 1000, time.Second), someResult(t, 790, time.Second)
	r := &report{
		faults:    []faultRun{{op: load.Put, fault: "frozen", healthy: healthy, after: late}},
		allFrozen: &faultRun{after: load.Result{Failed: map[string]uint64{"503": 1}}},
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
		"PUT quorum, one of three frozen: ≥ 0.8 of before, p99 ≤ 2 ×":        "missed",
		"all three frozen for 6 s and resumed: none failed from 1.5 s after": "missed",
		"1,000,000 keys: ready ≤ 3 s after restart":                          "missed",
		"1,000,000 keys: digest and members ≤ 5 ms (p99)":                    "met",
		"1,000,000 keys: memory ≤ 200 B a key, without values":               "missed",
		"idle, no keys: ≤ 0.5 % of a core, ≤ 30 MB, no writes":               "met",
		"PUT w=3, 256 B, 64 conn: ≥ 0.9 × valkey":                            notMeasured,
	} {
		if verdicts[goal] != want {
			t.Errorf("%s: got %q, want %q", goal, verdicts[goal], want)
		}
	}
}

func TestFailuresDuringFaultsCountOnce(t *testing.T) {
	failed := func(n uint64) load.Result { return load.Result{Failed: map[string]uint64{"503": n}} }
	r := &report{faults: []faultRun{{failures: failed(3), after: failed(2)}}}
	for range 2 { // a run writes its report twice: to RESULTS.md and to the output
		if row := r.faultTable().rows[0]; row[len(row)-1] != "3 x 503" {
			t.Errorf("got %v, want 3 failures", row)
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
		rivals:   []rival{{name: "other", version: "0123456789ab"}, {name: "valkey", version: "8.0.1"}, {name: "etcd", version: "3.7.4"}, {name: "nats"}},
		settings: " -quick", day: "2026-11-22", took: 90 * time.Second,
		floor: floor{latencies{time.Millisecond}, latencies{100 * time.Microsecond, 2500 * time.Microsecond}},
		outcomes: []outcome{
			{put, map[string]*sample{
				"snakes": {Result: window(map[string]uint64{"503": 2}), written: 4096, stored: 1024, memory: 31e6, rounds: []float64{9000, 10000, 15000}},
			}},
			{get, map[string]*sample{"snakes": {memory: 31e6, rounds: []float64{20000}}, "bare": {memory: 12e6, rounds: []float64{25000}}}},
		},
		faults:    []faultRun{{op: load.Put, fault: "killed", began: time.Second, timeline: []timedWindow{{time.Second, window(nil)}}}},
		allFrozen: &faultRun{op: load.Mix, fault: "all frozen", began: time.Second},
		growth: &growth{
			idle: []idle{{cpu: 0.0031, memory: 21e6, over: 10 * time.Second}}, stages: []stage{{keys: 10_000, memory: 40e6}, {keys: 500_000, memory: 200e6}},
			started: 1500 * time.Millisecond,
			wanted:  1_000_000, stopped: 1234 * time.Millisecond, killed: 2 * time.Second, afterRestart: 150e6,
			digest: latencies{800 * time.Microsecond}, members: latencies{time.Millisecond},
			page: latencies{60 * time.Millisecond}, pageBytes: 13_000,
		},
		problems: []error{errors.New("faults: it broke\nin the middle")},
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

func TestReportIsWrittenWithTheChartsThatItShowsAndNoOthers(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "old.svg"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r := fixed()
	if err := r.writeFiles(dir); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, entry := range entries {
		got = append(got, entry.Name())
		if strings.HasSuffix(entry.Name(), ".svg") && !strings.Contains(r.Markdown(), "]("+entry.Name()+")") {
			t.Errorf("%s is in no report", entry.Name())
		}
	}
	want := []string{"RESULTS.md", "faults-all.svg", "faults-put.svg", "latency.svg", "throughput.svg"}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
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

// TestNATSIsDrivenAsHTTPIs checks that a load counts the answers of NATS like those of HTTP.
func TestNATSIsDrivenAsHTTPIs(t *testing.T) {
	const (
		put    = "PUB $KV.bench.k000000000 %s 5\r\nhello\r\n"
		get    = "PUB $JS.API.DIRECT.GET.KV_bench %s 39\r\n{\"last_by_subj\":\"$KV.bench.k000000000\"}\r\n"
		leader = "PUB $JS.API.STREAM.MSG.GET.KV_bench %s 39\r\n{\"last_by_subj\":\"$KV.bench.k000000000\"}\r\n"
	)
	for _, test := range []struct {
		op            load.Op
		read          string
		want          string // the request that the server gets; %s is the inbox
		headers, body string // of the answer
		failed        string
	}{
		{load.Put, "3", put, "", `{"stream":"KV_bench","seq":1}`, ""},
		{load.Put, "3", put, "", `{"error":{"code":503,"err_code":10077,"description":"no room"}}`, "1 x 503"},
		{load.Put, "3", put, "NATS/1.0 503\r\n\r\n", "", "1 x 503"},
		{load.Get, "1", get, "NATS/1.0\r\nNats-Sequence: 7\r\n\r\n", "hello", ""},
		{load.Get, "1", get, "NATS/1.0 404 Message Not Found\r\n\r\n", "", "1 x 404"},
		{load.Get, "3", leader, "", `{"message":{"data":"aGVsbG8="}}`, ""},
	} {
		server, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		got := make(chan string, 1)
		go func() {
			c, err := server.Accept()
			if err != nil {
				got <- err.Error()
				return
			}
			defer c.Close()
			_, _ = io.WriteString(c, "INFO {}\r\nPING\r\n")
			r := bufio.NewReader(c)
			_, _ = r.ReadString('\n') // CONNECT
			line, _ := r.ReadString('\n')
			inbox := strings.Fields(line)[1]
			request := make([]byte, len(fmt.Sprintf(test.want, inbox)))
			_, _ = io.ReadFull(r, request)
			got <- strings.Replace(string(request), inbox, "%s", 1)
			if test.headers == "" {
				_, _ = fmt.Fprintf(c, "MSG %s 1 %d\r\n%s\r\n", inbox, len(test.body), test.body)
			} else {
				_, _ = fmt.Fprintf(c, "HMSG %s 1 %d %d\r\n%s%s\r\n", inbox, len(test.headers), len(test.headers)+len(test.body), test.headers, test.body)
			}
			_, _ = io.Copy(io.Discard, r)
		}()
		l, err := load.Start(t.Context(), load.Config{
			Servers: []string{server.Addr().String()}, Dial: newStore("nats", nil, newNATSConn).dial,
			Format: formatStoreRequests(test.read, "3"), Op: test.op, Prefix: "k", Value: []byte("hello"), Connections: 1, Requests: 1,
		})
		if err != nil {
			t.Fatal(err)
		}
		result := l.Wait()
		if request := <-got; request != test.want {
			t.Errorf("%v r=%s: got %q, want %q", test.op, test.read, request, test.want)
		}
		if result.Reasons() != test.failed || result.Requests()+result.Failures() != 1 {
			t.Errorf("%s%s: got %d requests, %q (%s); want %q", test.headers, test.body, result.Requests(), result.Reasons(), result.Example, test.failed)
		}
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestRelayPassesOnLateWhatItGets(t *testing.T) {
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer echo.Close()
	go func() {
		for {
			c, err := echo.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(c, c)
				_ = c.Close()
			}()
		}
	}()
	packets, err := net.ListenPacket("udp", echo.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()
	ports, err := freePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	r, err := newRelay(loopback(ports[0]), echo.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	tcp, err := net.Dial("tcp", loopback(ports[0]))
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.Dial("udp", loopback(ports[0]))
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for _, delay := range []time.Duration{0, 100 * time.Millisecond} {
		r.delay.Store(int64(delay))
		begun := time.Now()
		for _, c := range []net.Conn{tcp, udp} {
			if _, err := io.WriteString(c, "hello"); err != nil {
				t.Fatal(err)
			}
		}
		var got [5]byte
		if _, err := io.ReadFull(tcp, got[:]); err != nil || string(got[:]) != "hello" {
			t.Fatalf("TCP: got %q, %v", got, err)
		}
		if took := time.Since(begun); took < delay {
			t.Errorf("TCP: took %v, want at least %v", took, delay)
		}
		if n, _, err := packets.ReadFrom(got[:]); err != nil || string(got[:n]) != "hello" {
			t.Fatalf("UDP: got %q, %v", got[:n], err)
		}
		if took := time.Since(begun); took < delay {
			t.Errorf("UDP: took %v, want at least %v", took, delay)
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
	args := []string{"-quick", "-dir", "/home/me/data", "-out=/home/me/out", "-work", "GET r=1", "--etcd", "/home/me/etcd", "-valkey", "/home/me/valkey", "-other=/home/me/before", "-nats", "/home/me/nats"}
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

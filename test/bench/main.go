//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/test/bench/machine"
	"github.com/protocol7/snakes/test/support/release"
	"github.com/protocol7/snakes/test/support/volume"
)

// The main goroutine stays on the main thread, as startProcess requires.
func init() { runtime.LockOSThread() }

func main() {
	if len(os.Args) == 3 && os.Args[1] == bareFlag {
		fmt.Fprintln(os.Stderr, "bench:", serveBare(os.Args[2]))
		os.Exit(1)
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		signal.Stop(signals) // a second signal terminates the process immediately
		cancel(errInterrupted)
	}()
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
	case errors.Is(err, errUsage):
		os.Exit(2)
	default:
		fmt.Fprintln(os.Stderr, "bench:", err)
		if errors.Is(err, errInterrupted) {
			os.Exit(130)
		}
		os.Exit(1)
	}
}

var errUsage = errors.New("usage")

// settings are the values of the flags.
type settings struct {
	quick, keep, secret                bool
	partList, sizeList, connectionList string
	only, linkList                     string
	duration, warmup, fillTime         time.Duration
	idleTime, soakTime                 time.Duration
	rounds, keys, many                 int
	scannedKeys                        int
	churnTime, rowTime                 time.Duration
	pause                              uint
	parent, out, binary                string
	other, valkey, etcd                string
}

// bench is one run of this program.
type bench struct {
	settings
	parts       []string
	sizes       []int
	connections []int
	links       []int          // round-trip times in milliseconds
	chosen      *regexp.Regexp // matches the names of the workloads to measure
	dir         string         // holds the data of all servers
	device      *device        // the device of dir; nil if it has no write counters
	progress    io.Writer
	begun       time.Time
}

const snakesPackage = "github.com/protocol7/snakes/cmd/snakes"

// minDuration is the shortest measurement that the flags accept.
const minDuration = 100 * time.Millisecond

var allParts = []string{
	"floor", "work", "apps", "scans", "expiry", "pubsub", "keys", "latency", "pipelines", "failures", "copies",
	"queues", "soak", "sustained", "files", "disks", "reboots", "crowds", "regions", "sizing", "commands",
}

func newFlags(s *settings, output io.Writer) *flag.FlagSet {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(output)
	f.BoolVar(&s.quick, "quick", false, "measure only the main workloads, in less than two minutes")
	f.StringVar(&s.partList, "parts", "floor,work,apps,pubsub,keys",
		"parts to measure, out of "+strings.Join(allParts, ", "))
	f.StringVar(&s.only, "work", "", "measure only the workloads whose names in the results match this `regexp`")
	f.StringVar(&s.sizeList, "sizes", "256,16384", "value sizes in bytes")
	f.StringVar(&s.connectionList, "connections", "1,64", "numbers of connections")
	f.StringVar(&s.linkList, "links", "2,20", "round-trip times in milliseconds for the parts with delayed links")
	f.UintVar(&s.pause, "pause", 4, `mean pause of concurrent clients in the part "latency", in round trips`)
	f.DurationVar(&s.duration, "duration", 3*time.Second, "duration of each round of a workload")
	f.DurationVar(&s.warmup, "warmup", 500*time.Millisecond, "warm-up time before each round")
	f.IntVar(&s.rounds, "rounds", 3, "rounds per system for the main workloads and those that -work selects")
	f.IntVar(&s.keys, "keys", 30_000,
		`number of keys in the parts "work", "expiry", "disks", "reboots" and "sizing", and their maximum in "latency"`)
	f.IntVar(&s.many, "many", 1_000_000, `number of keys in the parts "keys", "sustained" and "files"`)
	f.DurationVar(&s.fillTime, "fill", 6*time.Minute,
		"time limit for storing -many keys; the run then continues with fewer")
	f.DurationVar(&s.idleTime, "idle", 10*time.Second, "duration of each measurement of an idle cluster")
	f.StringVar(&s.parent, "dir", "",
		"`directory` for the data (default: the temporary directory, or the current one if that is in memory)")
	f.StringVar(&s.out, "out", "test/bench", "`directory` for RESULTS.md; empty: none")
	f.StringVar(&s.binary, "binary", "", "`snakes` binary to measure (default: built from ./cmd/snakes)")
	f.StringVar(&s.other, "other", release.Previous().Version,
		"another `build` of snakes to compare with: a binary, a release version or a commit; empty: none")
	f.StringVar(&s.valkey, "valkey", "valkey-server",
		"`valkey-server` 7.2 or later to compare with, a path or a name on PATH; empty: none")
	f.StringVar(&s.etcd, "etcd", "etcd", "`etcd` to compare with, a path or a name on PATH; empty: none")
	f.DurationVar(&s.soakTime, "soak", 30*time.Minute, `duration of the part "soak"`)
	f.DurationVar(&s.churnTime, "churn", 0, `repeat the part "apps" after creating short-lived keys for this long`)
	f.IntVar(&s.scannedKeys, "scanned", 100_000, `number of keys in the part "scans"`)
	f.DurationVar(&s.rowTime, "row", 400*time.Millisecond, `duration of each row of the part "commands" on one server`)
	f.BoolVar(&s.secret, "secret", true, "also measure a cluster with a secret")
	f.BoolVar(&s.keep, "keep", false, "keep the data and logs of the servers")
	return f
}

// applyQuick sets the flags that -quick implies, except for those on the command line.
func (s *settings) applyQuick(f *flag.FlagSet) {
	given := make(map[string]bool)
	f.Visit(func(flag *flag.Flag) { given[flag.Name] = true })
	for name, value := range map[string]string{
		"sizes":       "256",
		"connections": "64",
		"work":        "^(PUT w=3|GET r=.),.* conn$", // excludes fresh keys and a node down
		"duration":    "1s",
		"warmup":      "200ms",
		"rounds":      "1",
		"keys":        "5000",
		"many":        "20000",
		"fill":        "10s",
		"idle":        "2s",
		"other":       "",
	} {
		if !given[name] {
			_ = f.Set(name, value) // these values are valid
		}
	}
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	b := &bench{progress: stderr, begun: time.Now()}
	flags := newFlags(&b.settings, stderr)
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return err
		}
		return errUsage // Parse has printed the error
	}
	if b.quick {
		b.applyQuick(flags)
	}
	if err := b.checkSettings(flags.Args()); err != nil {
		fmt.Fprintln(stderr, "bench:", err)
		return errUsage
	}
	if slices.Contains(b.parts, "disks") || slices.Contains(b.parts, "reboots") {
		volume.PrivateMounts()
	}
	if b.out != "" {
		// Fail now rather than after the measurements.
		if err := os.MkdirAll(b.out, 0o755); err != nil {
			return err
		}
	}
	b.dir, err = makeDataDir(b.parent)
	if err != nil {
		return err
	}
	if b.keep {
		fmt.Fprintln(stderr, "data and logs are in", b.dir)
	} else {
		defer func() {
			b.logProgress("removing the data")
			err = errors.Join(err, removeData(b.dir))
			b.logProgress("done")
		}()
	}
	r := &report{settings: formatArgs(args), day: b.begun.Format(time.DateOnly)}
	if err := b.measureAll(ctx, r); err != nil {
		return err
	}
	r.took = time.Since(b.begun)
	if b.out != "" {
		err = os.WriteFile(filepath.Join(b.out, "RESULTS.md"), []byte(r.Markdown()), 0o644)
	}
	_, writeErr := io.WriteString(stdout, r.Markdown())
	return errors.Join(append(r.problems, err, writeErr)...)
}

// formatArgs quotes args for a shell. It omits the flags that can contain local paths.
func formatArgs(args []string) string {
	var b strings.Builder
	for i := 0; i < len(args); i++ {
		name, _, together := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		if slices.Contains([]string{"dir", "out", "binary", "other", "valkey", "etcd"}, name) {
			if !together {
				i++
			}
			continue
		}
		if strings.ContainsAny(args[i], " '|*()[]$\\") {
			fmt.Fprintf(&b, " '%s'", args[i])
		} else {
			b.WriteString(" " + args[i])
		}
	}
	return b.String()
}

// checkSettings parses the settings that are lists or patterns, and returns an error if a setting
// is invalid. rest is the arguments after the flags.
func (b *bench) checkSettings(rest []string) (err error) {
	if len(rest) > 0 {
		return fmt.Errorf("unexpected argument %q", rest[0])
	}
	b.parts = strings.Split(b.partList, ",")
	for _, part := range b.parts {
		if !slices.Contains(allParts, part) {
			return fmt.Errorf("unknown part %q; the parts are %s", part, strings.Join(allParts, ", "))
		}
	}
	b.sizes, err = parseNumbers("sizes", b.sizeList, 1<<20)
	if err != nil {
		return err
	}
	b.connections, err = parseNumbers("connections", b.connectionList, load.MaxConnections)
	if err != nil {
		return err
	}
	b.links, err = parseNumbers("links", b.linkList, 200)
	if err != nil {
		return err
	}
	b.chosen, err = regexp.Compile(b.only)
	if err != nil {
		return fmt.Errorf("-work: %w", err)
	}
	for name, d := range map[string]time.Duration{"duration": b.duration, "idle": b.idleTime, "warmup": b.warmup} {
		if d < minDuration {
			return fmt.Errorf("-%s %v is less than %v", name, d, minDuration)
		}
	}
	if b.scannedKeys < 1 || b.churnTime < 0 || b.rowTime <= 0 {
		return errors.New("-scanned and -row must be positive, and -churn must not be negative")
	}
	if b.rounds < 1 || b.keys < 1 || b.keys > load.MaxKeys || b.many <= fewKeys || b.many > load.MaxKeys {
		return fmt.Errorf("-rounds and -keys must be at least 1, and -many more than %d", fewKeys)
	}
	return nil
}

// parseNumbers parses a list of numbers from 1 to most. It leaves out duplicates.
func parseNumbers(name, list string, most int) ([]int, error) {
	var all []int
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > most {
			return nil, fmt.Errorf("-%s: %q is not a number from 1 to %d", name, text, most)
		}
		if !slices.Contains(all, n) {
			all = append(all, n)
		}
	}
	return all, nil
}

// measureAll measures all parts and stores the results in r. If a part fails, it adds the error to
// r.problems and continues with the next part.
func (b *bench) measureAll(ctx context.Context, r *report) (err error) {
	r.machine, err = machine.This(b.dir)
	if err != nil {
		return err
	}
	compares := func(part string) bool {
		withRivals := []string{
			"work", "apps", "scans", "pubsub", "latency", "pipelines", "failures", "copies", "queues", "disks",
			"reboots", "crowds", "expiry", "commands",
		}
		return slices.Contains(withRivals, part)
	}
	if slices.ContainsFunc(b.parts, compares) {
		r.rivals, err = b.findRivals(ctx)
		if err != nil {
			return err
		}
	}
	b.device, err = findDevice(b.dir)
	if err != nil {
		return err
	}
	b.logProgress("%s", strings.TrimSpace(describeMachine(r.machine, r.rivals)))
	binary := b.binary
	if binary == "" {
		binary = filepath.Join(b.dir, "snakes")
		build := exec.CommandContext(ctx, "go", "build", "-o", binary, snakesPackage)
		if output, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w\n%s", snakesPackage, err, output)
		}
	}
	for _, part := range b.parts {
		switch part {
		case "floor":
			r.floor, err = measureFloor(ctx, b.dir, b.duration)
		case "work":
			r.outcomes, err = b.measureWorkloads(ctx, binary, r.rivals)
		case "apps":
			r.apps, r.churned, err = b.measureApps(ctx, binary, r.rivals)
		case "expiry":
			r.expiry, err = b.measureExpiry(ctx, binary, r.rivals)
		case "scans":
			r.scannedKeys = b.scannedKeys
			r.scans, err = b.measureScans(ctx, binary, r.rivals)
		case "commands":
			r.commands, err = b.measureCommands(ctx, binary, r.rivals)
		case "pubsub":
			r.pubSub, err = b.measurePubSub(ctx, binary, r.rivals)
		case "latency":
			r.latency, err = b.measureLatency(ctx, binary, r.rivals)
		case "pipelines":
			r.pipelines, err = b.measurePipelines(ctx, binary, r.rivals)
		case "failures":
			r.failures, err = b.measureFailures(ctx, binary, r.rivals)
		case "copies":
			r.copies, err = b.measureCopies(ctx, binary, r.rivals)
		case "queues":
			r.queues, err = b.measureQueues(ctx, binary, r.rivals)
		case "soak":
			r.soak, err = b.measureSoak(ctx, binary)
		case "sustained":
			r.sustained, err = b.measureSustained(ctx, binary)
		case "files":
			r.files, err = b.measureFiles(ctx)
		case "disks":
			r.disks, err = b.measureDisks(ctx, binary, r.rivals)
		case "reboots":
			r.reboots, err = b.measureReboots(ctx, binary, r.rivals)
		case "crowds":
			r.crowds, err = b.measureCrowds(ctx, binary, r.rivals)
		case "regions":
			r.regions, err = b.measureRegions(ctx, binary)
		case "sizing":
			r.traffic, r.footprint, err = b.measureSizing(ctx, binary)
		case "keys":
			r.growth, err = b.measureGrowth(ctx, binary, uint64(b.many))
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			b.logProgress("%s: %v", part, err)
			r.problems = append(r.problems, fmt.Errorf("%s: %w", part, err))
		}
	}
	return nil
}

// measureWorkloads starts all systems, runs the chosen workloads on them, and stops them.
func (b *bench) measureWorkloads(ctx context.Context, binary string, rivals []rival) ([]outcome, error) {
	var workloads []workload
	for _, c := range planWorkloads(b.sizes, b.connections) {
		if b.chosen.MatchString(c.name()) {
			workloads = append(workloads, c)
		}
	}
	if len(workloads) == 0 {
		return nil, fmt.Errorf("-work %s matches no workload", b.only)
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	constructors := []func() (*system, error){
		func() (*system, error) { return newSnakes("snakes", binary, b.dir, nil) },
		func() (*system, error) { return newByRedis(binary, b.dir) },
	}
	for _, r := range rivals {
		if r.version != "" {
			constructors = append(constructors, func() (*system, error) { return r.newSystem(b.dir) })
		}
	}
	if b.secret {
		constructors = append(constructors, func() (*system, error) { return newClosed(binary, b.dir) })
	}
	constructors = append(constructors, func() (*system, error) { return newBare(self, b.dir) })
	running, stop, err := b.startSystems(ctx, constructors)
	defer stop()
	if err != nil {
		return nil, err
	}
	return b.runWorkloads(ctx, running, workloads)
}

// startSystems creates and starts systems. The caller must call stop, even after an error.
func (b *bench) startSystems(
	ctx context.Context, constructors []func() (*system, error),
) (running []*system, stop func(), err error) {
	stop = func() {
		for _, s := range running {
			s.close()
		}
	}
	for _, newSystem := range constructors {
		s, err := newSystem() // the previous system must hold its ports by now
		if err == nil {
			running = append(running, s)
			err = s.start(ctx)
		}
		if err != nil {
			return running, stop, err
		}
		b.logProgress("%-44s %-7s", "start", s.name)
	}
	return running, stop, nil
}

// logProgress prints a progress line with the elapsed time.
func (b *bench) logProgress(format string, args ...any) {
	text := strings.TrimRight(fmt.Sprintf(format, args...), " ")
	fmt.Fprintf(b.progress, "%4.0fs  %s\n", time.Since(b.begun).Seconds(), text)
}

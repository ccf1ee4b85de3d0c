//go:build system && linux

package queues

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// application is a running producer and worker of one library, with the history of their jobs.
type application struct {
	library
	bed   *testbed
	dir   string
	input *os.File // of the producer

	startWorker func()

	mu         sync.Mutex // guards the fields below
	jobs       map[string]*job
	newestRun  int // the highest number of a job that has run
	runTimes   []time.Time
	lastSubmit time.Time
	restarts   int
	log        []string
}

type job struct {
	number         int
	kind           string
	submitted      time.Time
	isAcknowledged bool
	hasFailed      bool // the producer has reported an error
	runs           int
}

func (b *testbed) startProducer(l library) *application {
	a := &application{library: l, bed: b, dir: b.t.TempDir(), jobs: make(map[string]*job)}
	command := l.install(b.t, b.caFile)
	stdin, input, err := os.Pipe()
	cluster.Must(b.t, err)
	a.input = input
	var processes sync.WaitGroup
	processes.Go(func() { a.supervise(command, "producer", stdin) })
	a.startWorker = func() {
		processes.Go(func() { a.supervise(command, "worker", os.Stdin) })
	}
	b.t.Cleanup(func() {
		processes.Wait()
		stdin.Close()
		input.Close()
		if b.t.Failed() {
			b.t.Logf("the log of %s ends with:\n%s", a.name, strings.Join(a.log[max(0, len(a.log)-40):], "\n"))
		}
	})
	return a
}

// supervise runs a driver until the test finishes, and restarts it if it exits.
func (a *application) supervise(command []string, role string, stdin *os.File) {
	t := a.bed.t
	output, stdout, err := os.Pipe()
	if err != nil {
		t.Error(err)
		return
	}
	var reader sync.WaitGroup
	reader.Go(func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			a.record(lines.Text())
		}
	})
	defer reader.Wait()
	defer output.Close()
	defer stdout.Close()
	for t.Context().Err() == nil {
		cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
		cmd.Dir = a.dir
		cmd.Env = append(os.Environ(), "QUEUE_DRIVER="+a.name, "ROLE="+role)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, stdout
		if err = a.bed.Node(appMachine).Spawn(cmd); err == nil {
			err = cmd.Wait()
			_ = cmd.Cancel() // fails unless the driver has left children behind
		}
		a.record(fmt.Sprintf("exited %s: %v", role, err))
		time.Sleep(time.Second)
	}
}

// record processes one line of a driver's output.
func (a *application) record(line string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	event, id, _ := strings.Cut(line, " ")
	if j := a.jobs[line]; j != nil { // the driver of a store has written the ID and read it back
		j.isAcknowledged = true
		event, id = "ran", line
	}
	switch j := a.jobs[id]; {
	case j != nil && event == "ran":
		j.runs++
		a.runTimes = append(a.runTimes, time.Now())
		a.newestRun = max(a.newestRun, j.number)
		a.checkRun(id, j)
	case j != nil && (event == "queued" || event == "failed"):
		j.isAcknowledged = event == "queued"
		j.hasFailed = event == "failed"
	default:
		if event == "exited" {
			a.restarts++
		}
		a.log = append(a.log, time.Now().Format(time.TimeOnly)+" "+line)
	}
}

func (a *application) checkRun(id string, j *job) {
	switch j.kind {
	case "delayed":
		// Several libraries round the due time down to a whole second. Sidekiq drops the delay when it
		// retries after the READONLY error of a former Valkey primary.
		_, isSnakes := a.bed.servers[0].(*cluster.Node)
		if delay := time.Since(j.submitted); delay < time.Second && isSnakes {
			a.bed.t.Errorf("%s ran %s after only %v", a.name, id, delay)
		}
	case "retried":
		if _, err := os.Stat(filepath.Join(a.dir, id)); err != nil {
			a.bed.t.Errorf("%s ran %s without a failed attempt: %v", a.name, id, err)
		}
	}
}

// submit passes up to count jobs of all kinds in turn to the producer. It slows down if the worker is
// a burst behind, so that a backlog on a busy machine is not mistaken for lost jobs.
func (a *application) submit(count int) {
	var ids strings.Builder
	a.mu.Lock()
	for range count {
		if len(a.jobs)-a.newestRun > a.burst && time.Since(a.lastSubmit) < 5*time.Second {
			break
		}
		a.lastSubmit = time.Now()
		kind := a.kinds[len(a.jobs)%len(a.kinds)]
		id := fmt.Sprint(kind, "-", len(a.jobs))
		a.jobs[id] = &job{number: len(a.jobs), kind: kind, submitted: a.lastSubmit}
		ids.WriteString(id + "\n")
	}
	a.mu.Unlock()
	if _, err := a.input.WriteString(ids.String()); err != nil {
		a.bed.t.Error(err)
	}
}

// find returns the IDs of the matching jobs.
func (a *application) find(matches func(*job) bool) (ids []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, j := range a.jobs {
		if matches(j) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// missing returns the acknowledged jobs of the given kinds that have not run.
func (a *application) missing(kinds ...string) []string {
	return a.find(func(j *job) bool { return j.isAcknowledged && j.runs == 0 && slices.Contains(kinds, j.kind) })
}

// checkProgress returns an error unless a job of each kind was submitted after since and has run.
func (a *application) checkProgress(since time.Time) error {
	for _, kind := range a.kinds {
		ran := a.find(func(j *job) bool { return j.kind == kind && j.submitted.After(since) && j.isAcknowledged && j.runs > 0 })
		if len(ran) == 0 {
			return fmt.Errorf("%s has run no new %s job", a.name, kind)
		}
	}
	return nil
}

func (a *application) summary() string {
	acknowledged := len(a.find(func(j *job) bool { return j.isAcknowledged }))
	repeated := len(a.find(func(j *job) bool { return j.runs > 1 }))
	lost, lostImmediate := len(a.missing(allKinds...)), len(a.missing("immediate"))
	a.mu.Lock()
	defer a.mu.Unlock()
	return fmt.Sprintf("%s: %d acknowledged, %d lost (%d immediate), %d repeated, %d restarts",
		a.name, acknowledged, lost, lostImmediate, repeated, a.restarts)
}

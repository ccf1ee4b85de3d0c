package check

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// ledgerKeys is the number of keys that each writer cycles through.
	ledgerKeys = 500
	// lineSize is the length of a line in the ledger file. Lines are padded with spaces, so each
	// key has a fixed offset. No line spans two disk sectors, so a power cut cannot tear it.
	lineSize = 256
	// ledgerTitle starts the first line of the file, and is followed by the key prefix.
	ledgerTitle = "snakes check, format 1:"
)

// ledger runs one writer per server, and remembers the last acknowledged version of each key. Each
// key has a single writer. After any failure, a read must therefore return that version, or a later
// write whose outcome the writer did not learn.
type ledger struct {
	prefix    string
	endpoints []history.Endpoint
	members   *observer
	began     time.Time
	rest      func(history.Operation) time.Duration // returns a writer's pause
	path      string                                // of the ledger file, empty if there is none
	work      sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	entries map[string]version.Version
	wrong   []history.Violation
	file    *os.File // nil if the ledger is only in memory
	err     error    // the first error in writing the file
}

func newLedger(cfg Config, endpoints []history.Endpoint, members *observer) *ledger {
	return &ledger{
		prefix: cfg.Prefix, endpoints: endpoints, members: members, began: time.Now(), rest: cfg.restAfter,
		entries: map[string]version.Version{},
	}
}

// createFile creates the ledger file, which must not exist yet.
func (l *ledger) createFile(path string) (err error) {
	l.file, err = os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: it may belong to an earlier run whose writes have not been verified; "+
			"use --resume or remove it", err)
	}
	if err != nil {
		return err
	}
	l.path = path
	blank := fmt.Sprintf("%*s\n", lineSize-1, "")
	if _, err := l.file.WriteString(strings.Repeat(blank, 1+len(l.endpoints)*ledgerKeys)); err != nil {
		return err
	}
	return l.writeLine(0, ledgerTitle+" "+l.prefix)
}

// writeLine overwrites the line with the given index, and syncs the file.
func (l *ledger) writeLine(place int, text string) error {
	_, err := l.file.WriteAt(fmt.Appendf(nil, "%-*s\n", lineSize-1, text), int64(place)*lineSize)
	return errors.Join(err, l.file.Sync())
}

// readLedger parses a ledger file.
func readLedger(path string) (prefix string, entries map[string]version.Version, err error) {
	file, err := os.Open(path)
	if err != nil {
		return "", nil, err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Scan()
	prefix, is := strings.CutPrefix(strings.TrimPrefix(lines.Text(), "\ufeff"), ledgerTitle)
	if prefix = strings.TrimSpace(prefix); !is || prefix == "" {
		return "", nil, fmt.Errorf("%s was not written by snakes check --keep", path)
	}
	entries = map[string]version.Version{}
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) == 0 {
			continue
		}
		v, err := version.Parse(fields[len(fields)-1])
		if len(fields) != 2 || !strings.HasPrefix(fields[0], prefix) || err != nil {
			return "", nil, fmt.Errorf("%s contains an invalid line: %.80q", path, lines.Text())
		}
		entries[fields[0]] = v
	}
	return prefix, entries, lines.Err()
}

// startWriters starts the writers, which run until ctx is done. After each write, a writer verifies
// one of its earlier writes through the next server.
func (l *ledger) startWriters(ctx context.Context) {
	for node := range l.endpoints {
		l.work.Go(func() {
			for n := uint64(0); ctx.Err() == nil; n++ {
				key := l.keyOf(node, n%ledgerKeys)
				o := l.doOperation(history.Operation{Kind: history.Put, Key: key, Value: n + 1, Node: node})
				if o.Outcome == history.Done {
					l.recordWrite(o, 1+node*ledgerKeys+int(n%ledgerKeys))
				}
				age := rand.Uint64N(1 + rand.Uint64N(min(n+1, ledgerKeys))) // recent writes are most at risk
				l.compareOne(l.doOperation(history.Operation{
					Kind: history.Get, Key: l.keyOf(node, (n-age)%ledgerKeys), Node: (node + 1) % len(l.endpoints),
				}))
				pause(ctx, l.rest(o))
			}
		})
	}
}

// keyOf returns a writer's ith key. Keys that contain "any" get values of up to 64 KiB, so that the
// journals soon start new segments.
func (l *ledger) keyOf(node int, i uint64) string {
	return fmt.Sprintf("%sany%dx%d", l.prefix, node, i)
}

// doOperation performs an operation at the default level, and passes it to the observer.
func (l *ledger) doOperation(o history.Operation) history.Operation {
	o.Client = -2 - o.Node
	o.Setting = "d"
	o = o.Do(func() time.Duration { return time.Since(l.began) }, func(method, body string) history.Response {
		return l.endpoints[o.Node].Request(method, "/"+o.Key, body, nil)
	})
	l.members.recordOperations(l.began, o)
	return o
}

// recordWrite records an acknowledged write, and syncs it to the given line of the file.
func (l *ledger) recordWrite(o history.Operation, place int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries[o.Key] = o.Version
	if l.file != nil && l.err == nil {
		l.err = l.writeLine(place, o.Key+" "+o.Version.String())
	}
}

// compareOne verifies that a read returned the last acknowledged version of its key, or a newer
// one. The key's writer must not have written since the read started.
func (l *ledger) compareOne(o history.Operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	acknowledged, known := l.entries[o.Key]
	if known && o.Answered() && history.CompareWrites(o.Version, acknowledged) < 0 {
		l.wrong = append(l.wrong, history.Violationf(history.LostWrite,
			"%v: the acknowledged write with version %v is lost", o, acknowledged))
	}
}

// compareAll verifies all keys, and returns an error if a key cannot be read before ctx is done.
func (l *ledger) compareAll(ctx context.Context) error {
	l.mu.Lock()
	keys := slices.Sorted(maps.Keys(l.entries))
	l.mu.Unlock()
	for i, key := range keys {
		for node := i; ; node++ {
			o := l.doOperation(history.Operation{Kind: history.Get, Key: key, Node: node % len(l.endpoints)})
			if o.Answered() {
				l.compareOne(o)
				break
			}
			if o.Status/100 == 4 {
				return fmt.Errorf("read %s: status %d", key, o.Status)
			}
			if ctx.Err() != nil {
				return errUnavailable
			}
			if node%len(l.endpoints) == 0 {
				time.Sleep(retryPause)
			}
		}
	}
	return nil
}

// takeViolations returns the violations since the last call, and the error of the file, if any.
func (l *ledger) takeViolations() ([]history.Violation, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wrong := l.wrong
	l.wrong = nil
	return wrong, l.err
}

// closeFile closes the ledger file, and removes it if remove is true.
func (l *ledger) closeFile(remove bool) error {
	var err error
	if l.file != nil {
		err = l.file.Close()
	}
	if remove && l.path != "" {
		err = errors.Join(err, os.Remove(l.path))
	}
	return err
}

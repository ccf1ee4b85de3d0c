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

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// ledgerKeys is how many keys each writer has, which it writes in turns.
	ledgerKeys = 500
	// lineSize is the length of a line of the file, filled up with blanks, so that each key has its
	// place in it. No line is in two sectors of the disk, so that a power cut leaves it old or new.
	lineSize = 256
	// ledgerTitle begins the file; the prefix follows.
	ledgerTitle = "snakes check, format 1:"
)

// ledger has one writer for each server, and what was acknowledged to it last for each of its keys.
// A key is written by its writer only. So what a read finds is that write or a later one of which
// the writer was told nothing, whatever has failed since.
type ledger struct {
	prefix    string
	endpoints []history.Endpoint
	members   *observer
	began     time.Time
	rest      func(history.Operation) time.Duration // of a writer after an operation
	path      string                                // of the file, empty: none
	work      sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	entries map[string]version.Version
	wrong   []string
	file    *os.File // what is acknowledged, nil: nowhere
	err     error    // of the file
}

func newLedger(cfg Config, endpoints []history.Endpoint, members *observer) *ledger {
	return &ledger{
		prefix: cfg.Prefix, endpoints: endpoints, members: members, began: time.Now(), rest: cfg.restAfter,
		entries: map[string]version.Version{},
	}
}

// createFile has the ledger keep a file of what is acknowledged.
func (l *ledger) createFile(path string) (err error) {
	l.file, err = os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: it may belong to an earlier run whose writes have not been verified; use --resume or remove it", err)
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

// writeLine puts a line in its place, durably.
func (l *ledger) writeLine(place int, text string) error {
	_, err := l.file.WriteAt(fmt.Appendf(nil, "%-*s\n", lineSize-1, text), int64(place)*lineSize)
	return errors.Join(err, l.file.Sync())
}

// readLedger returns what a file has that createFile made.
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

// startWriters has the writers work until ctx ends.
func (l *ledger) startWriters(ctx context.Context) {
	for node := range l.endpoints {
		l.work.Go(func() {
			for n := uint64(0); ctx.Err() == nil; n++ {
				o := l.doOperation(history.Operation{Kind: history.Put, Key: l.keyOf(node, n%ledgerKeys), Value: n + 1, Node: node})
				if o.Outcome == history.Done {
					l.recordWrite(o, 1+node*ledgerKeys+int(n%ledgerKeys))
				}
				age := rand.Uint64N(1 + rand.Uint64N(min(n+1, ledgerKeys))) // what is lost is mostly young
				other := l.doOperation(history.Operation{Kind: history.Get, Key: l.keyOf(node, (n-age)%ledgerKeys), Node: (node + 1) % len(l.endpoints)})
				l.compareOne(other)
				pause(ctx, l.rest(o))
			}
		})
	}
}

// keyOf returns a key whose values are of any size, so that journals soon begin new files.
func (l *ledger) keyOf(node int, i uint64) string {
	return fmt.Sprintf("%sany%dx%d", l.prefix, node, i)
}

// doOperation does and counts an operation with default levels.
func (l *ledger) doOperation(o history.Operation) history.Operation {
	o.Client = -2 - o.Node
	o.Setting = "d"
	o = o.Do(func() time.Duration { return time.Since(l.began) }, func(method, body string) history.Answer {
		return l.endpoints[o.Node].Ask(method, "/"+o.Key, body, nil)
	})
	l.members.recordOperations(l.began, o)
	return o
}

// recordWrite notes a write, and has it in the file before its writer goes on.
func (l *ledger) recordWrite(o history.Operation, place int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries[o.Key] = o.Version
	if l.file != nil && l.err == nil {
		l.err = l.writeLine(place, o.Key+" "+o.Version.String())
	}
}

// compareOne compares what was read of a key with what was acknowledged. Its writer does nothing
// else meanwhile.
func (l *ledger) compareOne(o history.Operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	acknowledged, known := l.entries[o.Key]
	if known && o.Answered() && o.Version.Compare(acknowledged) < 0 {
		l.wrong = append(l.wrong, fmt.Sprintf("%v: the acknowledged write with version %v is lost", o, acknowledged))
	}
}

// compareAll reads all keys, and returns an error if a key cannot be read before ctx ends.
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
				return errNoAnswer
			}
			if node%len(l.endpoints) == 0 {
				time.Sleep(retryPause)
			}
		}
	}
	return nil
}

// takeWrong returns what was wrong since it was called last, and why the file could not be written.
func (l *ledger) takeWrong() ([]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wrong := l.wrong
	l.wrong = nil
	return wrong, l.err
}

// closeFile closes the file, of which each line was synced, and removes it if nothing is left to
// compare.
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

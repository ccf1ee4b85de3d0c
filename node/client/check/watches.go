package check

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/replication/version"
)

// watchLimit is how long after the last write a watch may take to tell of it. A watch at a
// frozen server finds another one after 20 s.
const watchLimit = 30 * time.Second

// watches are one watch at each server, on the keys of a round.
type watches struct {
	cancel context.CancelFunc
	work   sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	told  []map[string]told
	wrong []string
}

// told is what a watch said last of a key.
type told struct {
	version version.Version
	deleted bool
}

func watchAll(clients []*client.Client, prefix string) *watches {
	ctx, cancel := context.WithCancel(context.Background())
	w := &watches{cancel: cancel, told: make([]map[string]told, len(clients))}
	for i, c := range clients {
		w.told[i] = map[string]told{}
		w.work.Go(func() {
			for e, err := range c.Watch(ctx, client.Watch{Prefix: prefix, Marker: client.Beginning, Patience: -1}) {
				if err == nil {
					w.takeEvent(i, e)
				} else if ctx.Err() == nil {
					w.reportError("the watch on server %d failed: %v", i, err)
				}
			}
		})
	}
	return w
}

func (w *watches) stopAll() {
	w.cancel()
	w.work.Wait()
}

func (w *watches) reportError(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wrong = append(w.wrong, fmt.Sprintf(format, args...))
}

// takeEvent takes an event of a watch, which may tell a state again, but none that is older.
func (w *watches) takeEvent(i int, e client.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch e.Type {
	case client.Reset:
		clear(w.told[i])
	case client.Put, client.Deleted:
		v, err := version.Parse(strings.Trim(e.ETag, `"`))
		before, known := w.told[i][e.Key]
		if err != nil || known && v.Compare(before.version) < 0 {
			w.wrong = append(w.wrong, fmt.Sprintf("the watch on server %d reported %s at version %s after the newer version %v", i, e.Key, e.ETag, before.version))
		}
		w.told[i][e.Key] = told{v, e.Type == client.Deleted}
	}
}

// compareEvents waits until every watch has told what was read last, and returns what is wrong.
// It reads again meanwhile: a write of which its client was told nothing may happen late. A watch
// misses nothing as long as a member is away, since its own server may be cut off from the others.
func (w *watches) compareEvents(members *observer, last map[string]history.Operation, read func() (map[string]history.Operation, error)) ([]string, error) {
	for began := time.Now(); ; {
		w.mu.Lock()
		missed := w.findMissed(last)
		wrong := w.wrong
		w.mu.Unlock()
		if len(wrong) > 0 || missed == "" {
			return wrong, nil
		}
		whole := members.wholeSince()
		switch {
		case whole.IsZero() && time.Since(began) > watchLimit:
			return nil, nil
		case !whole.IsZero() && min(time.Since(began), time.Since(whole)) > watchLimit:
			return []string{missed}, nil
		}
		time.Sleep(retryPause)
		var err error
		if last, err = read(); err != nil {
			return nil, err
		}
	}
}

// findMissed returns what a watch has not told yet, empty if there is nothing. w.mu is held.
func (w *watches) findMissed(last map[string]history.Operation) string {
	for i, told := range w.told {
		for key, o := range last {
			said, known := told[key]
			switch {
			case o.Outcome == history.Absent && known && !said.deleted,
				o.Outcome == history.Done && (said.deleted || said.version.Compare(o.Version) < 0):
				return fmt.Sprintf("the watch on server %d last reported %s at version %v, and has not reported this state within %v: %v", i, key, said.version, watchLimit, o)
			}
		}
	}
	return ""
}

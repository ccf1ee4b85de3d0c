package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication/version"
)

// watchLimit is how long a watch may take to report the last write. A watch on a frozen server
// fails over after 20 s.
const watchLimit = 30 * time.Second

// watches observes the keys of a round with one watch per server.
type watches struct {
	cancel context.CancelFunc
	work   sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	reported []map[string]watchState
	wrong    []history.Violation
}

// watchState is the last state of a key that a watch has reported.
type watchState struct {
	version  version.Version
	deleted  bool
	database string // the prefix that was removed from the key
}

// watchAll watches the keys with a prefix, and also those in the database of redisPrefix, if any.
func watchAll(clients []*client.Client, prefix, redisPrefix string) *watches {
	ctx, cancel := context.WithCancel(context.Background())
	w := &watches{cancel: cancel, reported: make([]map[string]watchState, len(clients))}
	for i, c := range clients {
		w.reported[i] = map[string]watchState{}
		for _, database := range slices.Compact([]string{"", redisPrefix}) {
			watch := client.Watch{Prefix: database + prefix, Marker: client.Beginning, Patience: -1}
			w.work.Go(func() {
				for e, err := range c.Watch(ctx, watch) {
					if err == nil {
						w.recordEvent(i, database, e)
					} else if ctx.Err() == nil {
						w.reportError("the watch on server %d failed: %v", i, err)
					}
				}
			})
		}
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
	w.wrong = append(w.wrong, history.Violationf(history.BrokenWatch, format, args...))
}

// recordEvent records an event of watch i. A watch may repeat a state, but must not report an older
// one.
func (w *watches) recordEvent(i int, database string, e client.Event) {
	e.Key = strings.TrimPrefix(e.Key, database)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch e.Type {
	case client.Reset:
		maps.DeleteFunc(w.reported[i], func(_ string, s watchState) bool { return s.database == database })
	case client.Put, client.Deleted:
		v, err := version.Parse(strings.Trim(e.ETag, `"`))
		before, known := w.reported[i][e.Key]
		if err != nil || known && history.CompareWrites(v, before.version) < 0 {
			w.wrong = append(w.wrong, history.Violationf(history.BrokenWatch,
				"the watch on server %d reported %s at version %s after the newer version %v",
				i, e.Key, e.ETag, before.version))
		}
		w.reported[i][e.Key] = watchState{v, e.Type == client.Deleted, database}
	}
}

// compareEvents waits until every watch has reported the states in last, and returns the
// violations. While it waits, it refreshes last with read, because a write with an unknown outcome
// may take effect late. A missed event is not a violation while a member is unavailable, because
// the watch's server may be partitioned from the others.
func (w *watches) compareEvents(
	members *observer, last map[string]history.Operation, read func() (map[string]history.Operation, error),
) ([]history.Violation, error) {
	for began := time.Now(); ; {
		w.mu.Lock()
		missed := w.findMissed(last)
		wrong := w.wrong
		w.mu.Unlock()
		if len(wrong) > 0 || missed == "" {
			return wrong, nil
		}
		healthy := members.healthySince()
		switch {
		case healthy.IsZero() && time.Since(began) > watchLimit:
			return nil, nil
		case !healthy.IsZero() && min(time.Since(began), time.Since(healthy)) > watchLimit:
			return []history.Violation{{Anomaly: history.BrokenWatch, Message: missed}}, nil
		}
		time.Sleep(retryPause)
		var err error
		if last, err = read(); err != nil {
			return nil, err
		}
	}
}

// findMissed describes a state in last that a watch has not reported yet, or returns "" if there is
// none. w.mu must be held.
func (w *watches) findMissed(last map[string]history.Operation) string {
	for i, reported := range w.reported {
		for key, o := range last {
			state, known := reported[key]
			switch {
			case o.Outcome == history.Absent && known && !state.deleted,
				o.Outcome == history.Done && (state.deleted || history.CompareWrites(state.version, o.Version) < 0):
				return fmt.Sprintf("the watch on server %d last reported %s at version %v, "+
					"and has not reported this state within %v: %v", i, key, state.version, watchLimit, o)
			}
		}
	}
	return ""
}

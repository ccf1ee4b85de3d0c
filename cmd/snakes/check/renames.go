package check

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/cmd/snakes/history"
)

const (
	// renameInterval is the pause between two races at DefaultLoad.
	renameInterval = 250 * time.Millisecond
	// renamers is the number of clients in a race, which start within renameSpread.
	renamers     = 3
	renameSpread = 3 * time.Millisecond
)

// raceRenames lets several clients rename one key. Exactly one must succeed, and the others must not undo its
// next write.
func (s *scenarios) raceRenames() {
	source := s.newKey("old")
	destination := s.newKey("new")
	judge := s.anyEndpoint()
	if _, err := judge.Do("SET", source, "first", "EX", leftoverSeconds); err != nil {
		return
	}
	want := "second"
	next := []string{"SET", destination, want, "EX", leftoverSeconds}
	if rand.IntN(2) == 0 {
		want = ""
		next = []string{"DEL", destination}
	}
	var winners atomic.Int32
	var racing errgroup.Group
	for range renamers {
		racing.Go(func() error {
			e := s.anyEndpoint()
			time.Sleep(rand.N(renameSpread))
			_, err := e.Do("RENAME", source, destination)
			if err == nil {
				winners.Add(1)
				_, err = e.Do(next...)
			} else if strings.HasSuffix(err.Error(), "no such key") {
				err = nil
			}
			return err
		})
	}
	err := racing.Wait()
	if count := winners.Load(); count > 1 || count == 0 && err == nil {
		s.report(history.BrokenRename, "%d of %d concurrent renames of %s succeeded", count, renamers, source)
		return
	}
	if err != nil {
		return
	}
	if got, err := judge.Do("GETDEL", destination); err == nil && string(got) != want {
		s.report(history.BrokenRename, "%s holds %q instead of %q, because a failed rename has undone the winner's %s",
			destination, got, want, next[0])
	}
}

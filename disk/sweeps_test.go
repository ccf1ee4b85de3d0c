//go:build system

package disk

import (
	"syscall"
	"testing"
)

func TestACrashOrErrorAtAnyStepLosesNothingAcknowledgedOrRead(t *testing.T) {
	for name, row := range map[string]struct {
		fault
		seeds uint64
	}{
		"error":                      {fault{err: syscall.EIO}, 2},
		"late error":                 {fault{err: syscall.EIO, after: true}, 2},
		"full disk":                  {fault{err: syscall.ENOSPC}, 2},
		"renewals, error":            {fault{renews: true, err: syscall.EIO}, 1},
		"renewals, full disk":        {fault{renews: true, err: syscall.ENOSPC}, 1},
		"renewals, odd files, crash": {fault{renews: true, unwritable: true}, 1},
		"renewals, archived, crash":  {fault{renews: true, aside: asides[0]}, 1},
		"odd files, crash":           {fault{unwritable: true}, 1},
		"odd files, error":           {fault{unwritable: true, err: syscall.EIO}, 1},
		"odd files, full disk":       {fault{unwritable: true, err: syscall.ENOSPC}, 1},
		"odd files, archived, crash": {fault{unwritable: true, aside: asides[0]}, 1},
		"archived, crash":            {fault{aside: asides[0]}, 4},
		"archived, error":            {fault{aside: asides[0], err: syscall.EIO}, 1},
		"archived, late error":       {fault{aside: asides[0], err: syscall.EIO, after: true}, 1},
		"archived, full disk":        {fault{aside: asides[0], err: syscall.ENOSPC}, 1},
		"new id, crash":              {fault{aside: asides[1]}, 4},
		"new id, error":              {fault{aside: asides[1], err: syscall.EIO}, 1},
		"new id, late error":         {fault{aside: asides[1], err: syscall.EIO, after: true}, 1},
		"new id, full disk":          {fault{aside: asides[1], err: syscall.ENOSPC}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if steps, err := sweep(row.fault, row.seeds, nil); err != nil || steps < 100 {
				t.Errorf("got %v after %d steps, want a run of 100 at least", err, steps)
			}
		})
	}
}

// The test omits one kind of sync at a time. The crash sweep, which passes with all syncs, must
// then fail. Syncs that matter only in rarer cases have separate tests. These tests fail if a sync is
// removed from the source:
//
//   - journal entry: crash sweeps; test/power
//   - zeros of a new segment: TestPrepareRecoversFromAFullDiskAtAnyStep
//   - header and name of a segment: crash sweeps; test/power
//   - Open (names of segments): TestSegmentWithAnUnsyncedNameIsDurableOnceItIsWrittenTo
//   - Open (last frame): crash sweeps; TestUnsyncedEntryIsDurableOnceItIsRead
//   - checkpoint (all files): crash sweeps; test/power
//   - snapshot (contents, name): crash sweeps
//   - Open without a snapshot (all files): TestRecordThatIsOnlyInItsFileIsDurableOnceItIsRead
//   - Open (top-level names, before and after directories are created): crash sweeps; TestDirectoryThatIsMissingIsDurableOnceItIsWrittenTo
//   - Open (names in state): crash sweeps
//   - format, node id, state (contents): crash sweeps; test/power
//   - node id, state (names): crash sweeps
//   - format (when it rises): TestACrashAtAnyStepLosesNoRenewal; TestRecordOfADatabaseNeedsFormat4
//   - ballast (contents): TestBallastThatFailsToSyncMeansDiskFull
//   - a key file, where files are synced individually: TestAPowerCutBehindFUSELosesNothingAcknowledged in test/power
//   - lock, where directory syncs may have no effect: the same test
//   - archiving (all files): TestArchiveMadeOnAFullDiskIsComplete
//   - archiving (contents of intent and floor, directory names, moves, floor): crash sweeps
//   - archiving (removal of the intent): TestArchiveIntentIsNotRestoredByAPowerCut
//   - marking an archive as merged (contents and name): TestArchiveStaysSettledAfterARestart
//   - name of a new data directory: TestTheNameOfANewDataDirectoryIsSynced in test/power
//
// The sync of the intent file's name is redundant, because the directory aside is created right
// afterwards. It remains because all named files share the same code.
func TestEachSyncIsNeeded(t *testing.T) {
	mutants := map[string]struct {
		is    func(step) bool
		phase phase
	}{
		"header of a segment":                {is: isStep("sync", "journal/spare*")},
		"entry of the journal":               {is: isStep("sync", "journal/0*")},
		"name of a segment":                  {is: isStep("syncdir", "journal")},
		"fence":                              {is: isStep("sync", "fences/0*")},
		"header of a segment of fences":      {is: isStep("sync", "fences/spare*")},
		"name of a segment of fences":        {is: isStep("syncdir", "fences")},
		"files of a checkpoint":              {is: isStep("syncall", "keys")},
		"content of a save":                  {is: isStep("sync", "index-?")},
		"name of a save":                     {is: isStep("syncdir", ".")},
		"content of a state file":            {is: isStep("sync", "tmp/*-state")},
		"name of a state file":               {is: isStep("syncdir", "state")},
		"content of the format at open":      {is: isStep("sync", "format.new"), phase: opening},
		"content of the node id at open":     {is: isStep("sync", "tmp/*-node"), phase: opening},
		"names at the top at open":           {is: isStep("syncdir", "."), phase: opening},
		"names of segments at open":          {is: isStep("syncdir", "journal"), phase: opening},
		"last entry of the journal at open":  {is: isStep("sync", "journal/0*"), phase: opening},
		"names of state files at open":       {is: isStep("syncdir", "state"), phase: opening},
		"content of the intent to archive":   {is: isStep("sync", "tmp/*-intent"), phase: leaving},
		"content of the floor of an archive": {is: isStep("sync", "tmp/*-begin"), phase: leaving},
		"names when archiving":               {is: func(s step) bool { return s.op == "syncdir" }, phase: leaving},
		"names at the top when archiving":    {is: isStep("syncdir", topDir), phase: leaving},
	}
	const seeds = 12
	for name, f := range map[string]fault{"all syncs": {}, "all syncs when archiving": {aside: asides[0]}} {
		t.Run(name, func(t *testing.T) { // a failure here would count as a detection below
			t.Parallel()
			if _, err := sweep(f, seeds, nil); err != nil {
				t.Error(err)
			}
		})
	}
	for name, m := range mutants {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			skipped, f := false, fault{}
			if m.phase == leaving {
				f.aside = asides[0]
			}
			_, err := sweep(f, seeds, func(s step, now phase) bool {
				lie := now == m.phase && m.is(s)
				skipped = skipped || lie
				return lie
			})
			if !skipped {
				t.Fatal("there is no such sync")
			}
			if err == nil {
				t.Error("nothing went wrong without this sync")
			} else {
				t.Log(err)
			}
		})
	}
}

// The disk becomes full at various steps, and the test crashes at every step of each such run.
func TestACrashOnAFullDiskLosesNothing(t *testing.T) {
	_, all := stepsThatNeedRoom(t)
	for full := 30; full < all; full += 211 {
		m := newRoomyMachine()
		m.fullFrom = full
		m.before = func(n int) error {
			for seed := range uint64(3) {
				if n < full || t.Failed() {
					return nil
				}
				if err := m.clone().checkFullDisk(seed); err != nil {
					t.Errorf("full from step %d on, killed at %d, seed %d: %v", full, n, seed, err)
				}
			}
			return nil
		}
		if err := m.liveOnFullDisk(); err != nil {
			t.Errorf("full from step %d on: %v", full, err)
		}
	}
}

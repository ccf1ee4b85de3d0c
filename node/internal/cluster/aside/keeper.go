package aside

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// FormerIDState names the state in which a removed node saves its id before it archives its data.
const FormerIDState = "former-id"

const (
	checkInterval = 250 * time.Millisecond
	// maxConsentAge is how long deleting continues before the cluster is checked again.
	maxConsentAge = time.Second
	// retryPause follows an error, or a pass that has reached the end of an archive.
	retryPause = 10 * time.Second
	// Deleting starts below lowPercent of free space, just before the status warns, and stops at enoughPercent.
	lowPercent    = 6
	enoughPercent = 10
)

// Store is the part of a *disk.Store that a Keeper uses.
type Store interface {
	Archives() ([]disk.Archive, error)
	IsSpaceBelow(percent uint64) bool
	TrimArchive(path string, proceed func() bool, isSpare func(replication.Record) bool) (bool, error)
}

// Keeper maintains the archives of one node. All exported fields are required.
type Keeper struct {
	Dir   string // the data directory
	Store Store
	// Past is that of the membership, SeenByMajority that of the monitor, and HasSuspects that of admin.Recovery.
	Past           func(id string) (wasMember, wasVacated bool)
	SeenByMajority func() func(version.Dot) bool
	HasSuspects    func(context.Context) (bool, error)
	Logger         hclog.Logger

	bytes atomic.Uint64
}

// archive is what a Keeper knows about one archive.
type archive struct {
	path, dir string // relative to the data directory, and for the operating system
	formerID  string // empty without a mark
	bytes     uint64
	// isMeasured is set while bytes is current.
	isMeasured bool
	// notBefore is the earliest time for the next pass, and pause grows with each pass that cannot free more.
	notBefore time.Time
	pause     time.Duration
}

// Bytes returns the approximate size of all archives. It does not block.
func (k *Keeper) Bytes() uint64 { return k.bytes.Load() }

// Run maintains the archives until ctx is done or none is left. A running node creates no new ones.
func (k *Keeper) Run(ctx context.Context) {
	listed, err := k.Store.Archives()
	for err != nil && sleep.For(ctx, retryPause) == nil { // the merge logs the error
		listed, err = k.Store.Archives()
	}
	var archives []*archive
	for _, a := range listed {
		dir := filepath.Join(k.Dir, filepath.FromSlash(a.Path))
		id, _ := disk.ReadState(dir, FormerIDState) // without a readable mark, the archive is kept
		archives = append(archives, &archive{path: a.Path, dir: dir, formerID: string(id)})
	}
	for len(archives) > 0 && sleep.For(ctx, checkInterval) == nil {
		archives = slices.DeleteFunc(archives, (*archive).isGone)
		spare, superseded := k.findSpare(archives)
		for i, a := range spare {
			if time.Now().After(a.notBefore) && (i < superseded || k.Store.IsSpaceBelow(lowPercent)) {
				k.trim(ctx, a, i < superseded)
			}
		}
		k.bytes.Store(measure(ctx, archives))
	}
}

// findSpare returns the spare archives, oldest first, and how many of them precede the last vacancy.
func (k *Keeper) findSpare(archives []*archive) (spare []*archive, superseded int) {
	isSpare := false
	for _, a := range archives {
		wasMember, wasVacated := k.Past(a.formerID)
		isSpare = wasVacated || isSpare && a.formerID != "" && !wasMember
		if wasVacated {
			superseded = len(spare)
		}
		if isSpare {
			spare = append(spare, a)
		}
	}
	return spare, superseded
}

// trim deletes from a spare archive until the disk has enough space, or as much as possible if it is superseded.
func (k *Keeper) trim(ctx context.Context, a *archive, isSuperseded bool) {
	isSeen := k.askCluster(ctx)
	askedAt := time.Now()
	if isSeen == nil {
		return
	}
	proceed := func() bool {
		if time.Since(askedAt) > maxConsentAge {
			isSeen = k.askCluster(ctx)
			askedAt = time.Now()
		}
		return isSeen != nil && ctx.Err() == nil && (isSuperseded || k.Store.IsSpaceBelow(enoughPercent))
	}
	deleted := 0
	isAtEnd, err := k.Store.TrimArchive(a.path, proceed, func(r replication.Record) bool {
		isSpare := isSeen(r.Version.Dot)
		if isSpare {
			deleted++
		}
		return isSpare
	})
	a.isMeasured = false
	if isAtEnd || err != nil { // a majority may see more records later
		a.pause += retryPause
		a.notBefore = time.Now().Add(a.pause)
	}
	if err != nil {
		k.Logger.Warn("cannot free the space of archived data", "path", a.path, "error", err, "again_in", a.pause)
	} else if deleted > 0 {
		k.Logger.Info("deleted archived records that a majority has seen", "path", a.path, "records", deleted)
	}
}

// askCluster returns a function that reports whether a majority has seen a write, or nil if nothing may be deleted now.
func (k *Keeper) askCluster(ctx context.Context) func(version.Dot) bool {
	if hasSuspects, err := k.HasSuspects(ctx); err != nil || hasSuspects {
		return nil // the status reports both
	}
	return k.SeenByMajority()
}

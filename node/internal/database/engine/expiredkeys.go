package engine

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

const (
	// A scan is repeated after minScanPause, plus pausePerKey for each key that it has visited. A visit takes well
	// under a microsecond, so a backlog costs a node that only waits for other keys a small part of a core.
	minScanPause = TickInterval / 2
	pausePerKey  = 5 * time.Microsecond
	// The list of a database is limited to one in listShare of the keys that the previous scan has visited, but not
	// below minListLimit. A database that has used up such a list scans again without a pause.
	listShare    = 8
	minListLimit = 2 * maxExpiryBatch
)

// expiredKeys divides the expired keys of the store between the databases. The store sorts them by time alone, so a
// scan for each database would visit the backlogs of all others. Scans run only on demand, so a node does not pay for
// the databases that other nodes maintain while they are busy. It is safe for concurrent use.
type expiredKeys struct {
	replica *replication.Replica
	// floorOf returns a recent floor of a database.
	floorOf func(number int) int64

	mu       sync.Mutex // guards the fields below
	lists    map[int]*expiredList
	visited  int // by the last scan
	nextScan time.Time
}

// expiredList has the oldest expired keys of a database. isPartial is set if the scan has found more.
type expiredList struct {
	keys      []string
	isPartial bool
}

func (x *expiredKeys) isScanDue() bool { return !time.Now().Before(x.nextScan) }

func (x *expiredKeys) scan() {
	limit := max(minListLimit, x.visited/listShare)
	x.lists = make(map[int]*expiredList)
	x.visited = 0
	now := x.replica.Instant()
	for key, meta := range x.replica.Store.ScanExpiring(now.Time().UnixMilli()) {
		x.visited++
		number := dbnumber.Of(key)
		if number == head.None || !meta.Version.IsWriteBack() || meta.Version.Wall <= x.floorOf(number) ||
			!now.CanExpire(meta.Ends) {
			continue
		}
		list := x.lists[number]
		if list == nil {
			list = new(expiredList)
			x.lists[number] = list
		}
		if list.isPartial = len(list.keys) == limit; !list.isPartial {
			list.keys = append(list.keys, key)
		}
	}
	x.nextScan = time.Now().Add(minScanPause + time.Duration(x.visited)*pausePerKey)
}

// databases returns those in which a recent scan has found expired keys that have not been taken since.
func (x *expiredKeys) databases() []int {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.isScanDue() {
		x.scan()
	}
	return slices.Collect(maps.Keys(x.lists))
}

// take removes the expired keys of a database, oldest first, until accept returns false for one. It reports whether
// another call may find more. A key may have been renewed or deleted since its scan, and later scans find it again if
// it has not. accept must not block.
func (x *expiredKeys) take(number int, accept func(key string) bool) (hasMore bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	list := x.lists[number]
	if list == nil && x.isScanDue() || list != nil && len(list.keys) == 0 {
		x.scan()
		list = x.lists[number]
	}
	if list == nil {
		return false
	}
	for ; len(list.keys) > 0; list.keys = list.keys[1:] {
		if !accept(list.keys[0]) {
			return true
		}
	}
	list.keys = nil
	if !list.isPartial {
		delete(x.lists, number)
	}
	return list.isPartial || x.isScanDue()
}

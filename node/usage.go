package node

import (
	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/router"
)

// usageStore reports the disk space and the memory of the databases that exist. The store alone counts by the number
// in a key, which plain keys can have too.
type usageStore struct {
	*disk.Store
	databases *router.Databases // set before the first report
}

// DatabaseOf returns the database that contains key, or head.None.
func (s usageStore) DatabaseOf(key string) int { return s.databases.Store.DatabaseOf(key) }

// Databases returns the usage of each database that has keys.
func (s usageStore) Databases() map[int]disk.Usage {
	all := make(map[int]disk.Usage)
	for _, number := range s.databases.Store.Local() {
		if usage := s.Usage(head.Prefix(number)); usage.Keys > 0 {
			all[number] = usage
		}
	}
	return all
}

// DatabaseFootprints returns the memory of each database.
func (s usageStore) DatabaseFootprints() map[int]index.Footprint {
	all := make(map[int]index.Footprint)
	for _, number := range s.databases.Store.Local() {
		all[number] = s.Footprint(head.Prefix(number))
	}
	return all
}

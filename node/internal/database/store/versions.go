package store

import (
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// HeadVersions follows the heads in the local store. One walk over them is much cheaper than a lookup for each.
type HeadVersions map[int]version.Version

// Update returns the result of Store.Local, and calls onChange for each head that has changed since the last call or is
// corrupt.
func (known HeadVersions) Update(s *Store, onChange func(number int)) (local []int) {
	note := func(number int, meta replication.Meta) {
		if known[number] != meta.Version {
			known[number] = meta.Version
			onChange(number)
		}
	}
	local = make([]int, 0, len(known))
	for number, meta := range s.localHeads {
		note(number, meta)
		if !meta.Deleted {
			local = append(local, number)
		}
	}
	if count, _ := s.cfg.Replica.Store.Damaged(); count > 0 { // the walk does not show corruption, and may have failed
		for number := range known {
			meta, _ := s.cfg.Replica.Store.Lookup(s.Status(number).HeadKey) // zero without a readable record
			note(number, meta)
		}
	}
	return local
}

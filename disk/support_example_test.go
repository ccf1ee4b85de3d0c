package disk_test

import (
	"log"
	"os"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// newDataDirectory returns the directory of a closed store that has one value and one tombstone.
func newDataDirectory() (dir string, remove func()) {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	dir, err := os.MkdirTemp("", "snakes")
	check(err)
	store, err := disk.Open(disk.Config{Dir: dir})
	check(err)

	const origin = 42
	floor, err := store.RegisterOrigin(origin)
	check(err)
	clock := version.NewClock(nil, floor)
	stamp := func(counter uint64) version.Version {
		return version.Version{Timestamp: clock.Next(), Origin: origin, Counter: counter}
	}
	for _, outcome := range store.Apply([]replication.Record{
		{Key: "greeting", Version: stamp(1), ContentType: "text/plain", Value: []byte("hello")},
		{Key: "farewell", Version: stamp(2), Deleted: true},
	}) {
		check(outcome.Err)
	}
	check(store.Close())
	return dir, func() { check(os.RemoveAll(dir)) }
}

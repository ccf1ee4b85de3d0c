package disk_test

import (
	"fmt"
	"log"

	"github.com/protocol7/snakes/disk"
)

// This example prints the keys in the data directory of a stopped node.
func Example() {
	dir, remove := newDataDirectory()
	defer remove()

	store, err := disk.Open(disk.Config{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()

	for key, meta := range store.Scan("") {
		if meta.Deleted {
			continue
		}
		record, err := store.Get(key)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s (%s): %s\n", key, record.ContentType, record.Value)
	}
	// Output: greeting (text/plain): hello
}

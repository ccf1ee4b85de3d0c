package atomicdb

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// maxVisits is the number of databases that one request uses concurrently. A request on 1,000 databases then takes the
// round trips of eight.
const maxVisits = 128

// visitAll calls visit concurrently for items, each of which stands for one database. It starts no further call after
// an error, and returns the first one. The results are in the order of items, and include those of failed calls.
func visitAll[T, R any](items []T, visit func(T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	visits, failed := errgroup.WithContext(context.Background())
	visits.SetLimit(maxVisits)
	for i, item := range items {
		visits.Go(func() (err error) {
			if failed.Err() == nil {
				results[i], err = visit(item)
			}
			return err
		})
	}
	return results, visits.Wait()
}

func sum(counts []int) (total int) {
	for _, count := range counts {
		total += count
	}
	return total
}

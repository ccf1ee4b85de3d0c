package engine

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/node/internal/database/store"
)

// maxVisits is the number of databases that one request uses concurrently. More would delay the messages of other
// requests, until busy members count as failed.
const maxVisits = 64

// VisitAll calls visit concurrently for items, each of which stands for one database. It starts no further call after
// an error. It returns the first error, or preferably an unknown outcome, because the request may then have had an
// effect. The results are in the order of items, and include those of failed calls.
func VisitAll[T, R any](items []T, visit func(T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	errs := make([]error, len(items))
	visits, failed := errgroup.WithContext(context.Background())
	visits.SetLimit(maxVisits)
	for i, item := range items {
		visits.Go(func() error {
			if failed.Err() == nil {
				results[i], errs[i] = visit(item)
			}
			return errs[i]
		})
	}
	err := visits.Wait()
	if i := slices.IndexFunc(errs, store.IsUnknownOutcome); i >= 0 {
		err = errs[i]
	}
	return results, err
}

func sum(counts []int) (total int) {
	for _, count := range counts {
		total += count
	}
	return total
}

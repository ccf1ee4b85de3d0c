package disk

import "time"

// Left alone, the kernel collects gigabytes of new files and then writes them for several seconds, during which
// every sync of the journal is slow. Under load, the flusher therefore syncs its files in small portions.
// Durability does not depend on these syncs.
const (
	// portionFiles is the usual size of a portion. Smaller ones rewrite the same directory blocks more often.
	portionFiles = 512
	// Above largePortionFill, the rate matters more than latency, and portions have largePortionFiles.
	largePortionFill  = 0.9
	largePortionFiles = 4096
)

// portion tracks the files that one flush has written since it last synced them.
type portion struct {
	files     int
	notBefore time.Time
}

// syncPortion adds files to p, and syncs all files if p is complete. It returns how long that took.
func (s *Store) syncPortion(p *portion, files int) (time.Duration, error) {
	if s.flushWorkers > 1 { // each file has been synced already
		return 0, nil
	}
	limit := portionFiles
	if s.backlogFill() > largePortionFill {
		limit = largePortionFiles
	}
	p.files += files
	began := time.Now()
	if p.files < limit || began.Before(p.notBefore) {
		return 0, nil
	}
	err := s.syncFiles(false)
	took := time.Since(began)
	// A sync also writes the data of other processes. Portions grow if it is slow, so that the flusher keeps
	// a third of its time.
	*p = portion{notBefore: time.Now().Add(took / 2)}
	return took, err
}

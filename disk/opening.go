package disk

import "sync"

// OpenProgress reports the progress of Open.
type OpenProgress struct {
	// Node is the node id, as returned by Store.NodeID.
	Node string
	// What is a human-readable name for the data being read. It changes as Open moves through its
	// phases.
	What string
	// Done and Total measure the progress of the current phase. Total is at least 1.
	Done, Total int64
}

// progressReporter calls Config.Opening. It is safe for concurrent use.
type progressReporter struct {
	node       string
	onProgress func(OpenProgress) error // may be nil

	mu  sync.Mutex // held while onProgress is called; guards err
	err error      // the error that onProgress has returned
}

// report reports that done of total parts have been read. If it returns an error, Open must return
// that error, which does not count as a disk failure.
func (p *progressReporter) report(what string, done, total int) error {
	if p.onProgress == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.err = p.onProgress(OpenProgress{Node: p.node, What: what, Done: int64(done), Total: int64(max(total, 1))})
	}
	return p.err
}

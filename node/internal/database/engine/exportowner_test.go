package engine

import "testing/synctest"

// AssumeOwner makes an idle lane forward to the owner of a term, as if it had missed all later heads.
func (e *Engine) AssumeOwner(number int, owner string, term uint64) {
	l := e.lane(number)
	synctest.Wait()
	l.forwarding.ownership = e.store.LocalHead(number, nil).Ownership
	l.forwarding.ownership.Owner = owner
	l.forwarding.ownership.Term = term
	l.competition.noteRival(0)
}

// OccupyBatchMemory adds to the memory that large batches use, and returns the total.
func (e *Engine) OccupyBatchMemory(bytes int64) int64 { return e.limits.batched.Add(bytes) }

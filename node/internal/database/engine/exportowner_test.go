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

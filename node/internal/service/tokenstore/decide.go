package tokenstore

// Need is what a request needs from the cluster.
type Need int

const (
	// NeedsMajority is for every request that the other two values do not describe.
	NeedsMajority Need = iota
	// WritesLocally is for a write that can succeed without a majority.
	WritesLocally
	// ReadsLocally is for authentication, and for a read that can succeed without a majority.
	ReadsLocally
)

// source is where a node has found a token.
type source int

const (
	nowhere source = iota
	inFile
	inRecord
)

// facts is everything that decides whether a node accepts a token.
type facts struct {
	source source
	need   Need
	// mayBeStored is set if a token that was found nowhere could be in a newer record.
	mayBeStored bool
	// isConfirmed is set if a confirmation covers the arrival of the request.
	isConfirmed bool
	// isFailing is set if the last attempt to confirm the record has failed.
	isFailing bool
	// hasWaited is set if an attempt that started after the request has failed, or if the wait has timed out.
	hasWaited bool
}

type decision int

const (
	accept      decision = iota
	reject               // the token is invalid
	wait                 // for the next attempt to confirm the record
	unavailable          // the client should retry
)

// decide returns what a node does with a token now.
func decide(f facts) decision {
	switch {
	case f.source == inFile:
		return accept
	case f.source == nowhere && (f.isConfirmed || !f.mayBeStored):
		return reject
	case f.source == inRecord && (f.isConfirmed || f.need == ReadsLocally):
		return accept
	case f.source == inRecord && f.need == WritesLocally && (f.isFailing || f.hasWaited):
		return accept
	case f.hasWaited:
		return unavailable
	}
	return wait
}

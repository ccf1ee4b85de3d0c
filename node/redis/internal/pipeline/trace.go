package pipeline

import "time"

// Trace records how the steps of one command ran.
type Trace struct {
	// Took is the total duration of the stages that contained the steps.
	Took time.Duration
	// Found and Missing count the steps whose key existed and did not exist. Failed steps are in neither.
	Found, Missing uint32

	lastStage uint64 // the number of the latest stage in Took
}

// AddLookup counts a step by whether its key existed. t may be nil.
func (t *Trace) AddLookup(found bool) {
	switch {
	case t == nil:
	case found:
		t.Found++
	default:
		t.Missing++
	}
}

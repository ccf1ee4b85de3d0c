package executor

import "time"

// Trace records how the steps of one command ran.
type Trace struct {
	// Took is the total duration of the stages that contained the steps.
	Took time.Duration
	// Found and Missing count the steps whose key existed and did not exist. Failed steps are in neither.
	Found, Missing uint32

	lastStage uint64 // the number of the latest stage in Took
}

// addStage adds the duration of a stage, once for all its steps. t may be nil.
func (t *Trace) addStage(number uint64, took time.Duration) {
	if t != nil && t.lastStage != number {
		t.lastStage = number
		t.Took += took
	}
}

// addLookup counts a step by whether its key existed. t may be nil.
func (t *Trace) addLookup(found bool) {
	switch {
	case t == nil:
	case found:
		t.Found++
	default:
		t.Missing++
	}
}

// fillTraces records the result of t, whose stage has run, in the traces of its steps.
func (t *task) fillTraces(stage uint64, took time.Duration) {
	for i := range t.steps {
		s := &t.steps[i]
		s.trace.addStage(stage, took)
		if t.err == nil && !t.guardFailed {
			s.trace.addLookup(s.found)
		}
	}
}

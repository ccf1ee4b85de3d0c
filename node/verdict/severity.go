package verdict

import "slices"

// Severity is how urgently a problem, or the cluster, needs attention. Unlike the [Word], it does
// not affect exit codes.
type Severity string

// The severities, from best to worst.
const (
	SeverityOK      Severity = "ok"      // no action is needed; a problem with this severity is a note
	SeverityWarning Severity = "warning" // the cluster is available, but an operator should act
	SeverityFailure Severity = "failure" // some or all running nodes cannot serve clients
)

var severities = []Severity{SeverityOK, SeverityWarning, SeverityFailure}

// compareSeverities is positive if a is worse than b.
func compareSeverities(a, b Severity) int {
	return slices.Index(severities, a) - slices.Index(severities, b)
}

// noteCodes are the problems that are usually intended or temporary. They are notes if their word
// is OK. All other problems are at least warnings.
var noteCodes = []Code{
	CodeSingleNode, CodeAllKeysDeleted, CodeMixedVersions, CodeFeatureUnavailable, CodeCatchingUp, CodeDraining,
	CodeReplicaDown, CodeManyMembers, CodeMemberLate,
}

// severityOf derives the severity of a problem from its word and code.
func severityOf(p Problem) Severity {
	switch {
	case p.Word == Split || p.Word == NoWrites:
		return SeverityFailure
	case p.Word == OK && slices.Contains(noteCodes, p.Code):
		return SeverityOK
	}
	return SeverityWarning
}

// Label returns the word to display in front of p: NOTE or WARNING if p does not affect the
// verdict, and otherwise p.Word.
func (p Problem) Label() string {
	switch {
	case p.Word != OK:
		return string(p.Word)
	case p.Severity == SeverityOK:
		return "NOTE"
	}
	return "WARNING"
}

// StatesFirstProblem reports whether v.Sentence already describes the first problem, so that a
// display only needs to add the advice for that problem.
func (v Verdict) StatesFirstProblem() bool {
	switch v.Word {
	case OK:
		return false
	case NoWrites:
		return len(v.Problems) > 0 && v.Sides == nil && v.Problems[0].Code != CodeNoResponse
	}
	return len(v.Problems) > 0
}

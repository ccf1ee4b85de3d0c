package roster

import (
	"slices"
	"strings"
	"testing"
)

func TestVacatingASeatKeepsN(t *testing.T) {
	a, b, learner := strings.Repeat("a", 32), strings.Repeat("f", 32), strings.Repeat("1", 32)
	with := func(r Roster, c Change) Roster {
		t.Helper()
		next, err := r.With(c)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	before := with(New(a), Change{Add: b})
	change, needed := before.Vacate(b)
	after := with(before, change)
	if !needed || len(after.Members()) != 2 || !after.HasRemoved(b) || !slices.Equal(after.Vacancies(), []string{change.Add}) {
		t.Errorf("got %+v, want a and a vacancy", after)
	}
	if !IsVacancyOf(change.Add, b) || IsVacancyOf(change.Add, a) || IsVacancy(b) {
		t.Errorf("%s must be the vacancy of %s alone", change.Add, b)
	}
	for _, id := range []string{b, change.Add} {
		if again, needed := after.Vacate(id); needed {
			t.Errorf("vacating %s again: got %+v, want no change", id, again)
		}
	}
	if got, _ := before.Vacate(learner); got != (Change{Remove: learner}) {
		t.Errorf("a learner: got %+v, want only its removal", got)
	}
	// The vacancy of an abandoned proposal is a learner, and is removed like any other.
	abandoned := with(before, Change{Remove: change.Add})
	if retried, _ := abandoned.Vacate(b); len(with(abandoned, retried).Vacancies()) != 1 {
		t.Errorf("after an abandoned proposal: got %+v, want another vacancy", retried)
	}
}

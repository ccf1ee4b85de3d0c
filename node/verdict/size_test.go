package verdict

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// problemWith returns the problem with the given code, or the zero Problem.
func problemWith(code Code, all []client.View, at time.Time) Problem {
	problems := Of(all, at).Problems
	if i := slices.IndexFunc(problems, func(p Problem) bool { return p.Code == code }); i >= 0 {
		return problems[i]
	}
	return Problem{}
}

func TestStatusRecognisesAReplacedMachine(t *testing.T) {
	const downFor, day = 4*time.Minute + 12*time.Second, 24 * time.Hour
	three := []string{"a", "b:.++|w", "c:.++|w"}
	four := []string{"a", "b:.+++|w", "c:.+++|w", "d:.+++|w"}
	five := []string{"a", "b:-++++|w", "c:-++++|w", "d:-++++|w", "e:-++++|w"}
	for name, test := range map[string]struct {
		picture []string
		// newest is how long ago the last node was admitted, and older is the same for the other
		// nodes. Zero means unknown.
		older, newest time.Duration
		earlier       time.Duration // how long before now the status is taken
		size          int
		want          string
	}{
		"old machine first":      {picture: four, older: day, newest: time.Minute, want: "--cluster-size 3"},
		"new machine first":      {picture: four, newest: 10 * time.Minute, want: "--cluster-size 3"},
		"in a new cluster":       {picture: four, older: 5 * time.Minute, newest: 5 * time.Minute, want: "--cluster-size 3"},
		"in a cluster of four":   {picture: five, older: day, newest: 10 * time.Minute, want: "--cluster-size 4"},
		"a restart":              {picture: four, older: day, newest: 10 * time.Minute, earlier: downFor - time.Second},
		"no new member":          {picture: four, older: 2 * day, newest: day},
		"only restarted members": {picture: four},
		"a new cluster of five":  {picture: five, older: 5 * time.Minute, newest: 5 * time.Minute},
		"three members":          {picture: three, older: day, newest: time.Minute},
		"with the flag":          {picture: four, older: day, newest: time.Minute, size: 4},
	} {
		all := views(test.picture...)
		for i := range all {
			age := test.older
			if i == len(all)-1 {
				age = test.newest
			}
			if all[i].Members.ClusterSize = test.size; age > 0 {
				all[i].Members.Admitted = new(now.Add(-age))
			}
		}
		p := problemWith(CodeMemberReplaced, all, now.Add(-test.earlier))
		if (p.Code == "") != (test.want == "") || !strings.Contains(p.Do, test.want) {
			t.Errorf("%s: got %+v, want advice with %q", name, p, test.want)
		} else if p.Code != "" && !strings.HasPrefix(p.LastResort.Command, "snakes forget a ") {
			t.Errorf("%s: got %q, want a command that forgets a", name, p.LastResort.Command)
		}
	}
}

func TestStatusReportsTheClusterSize(t *testing.T) {
	for _, test := range []struct {
		sizes                  [4]int
		disagreement, mismatch string
	}{
		{[4]int{}, "", ""},
		{[4]int{4, 4, 4, 4}, "", ""},
		{[4]int{3, 3, 3, 3}, "", "The cluster has 4 members, but --cluster-size is 3. A member that stops or fails is removed, even if it is only restarting."},
		{[4]int{5, 5, 5, 5}, "", "The cluster has 4 members, but --cluster-size is 5."},
		{[4]int{3, 0, 4, 3}, "The nodes disagree about --cluster-size: not set on b, 3 on a and d, 4 on c. The largest value, 4, applies.", ""},
	} {
		all := views("a:++++|w", "b:++++|w", "c:++++|w", "d:++++|w")
		for i, size := range test.sizes {
			all[i].Members.ClusterSize = size
		}
		for code, want := range map[Code]string{CodeSizeDisagreement: test.disagreement, CodeSizeMismatch: test.mismatch} {
			if got := problemWith(code, all, now).What; got != want {
				t.Errorf("%v: got %q, want %q", test.sizes, got, want)
			}
		}
	}
}

package history

import (
	"net/http"
	"slices"
	"testing"
	"time"
)

func TestFindOutages(t *testing.T) {
	// writes returns n writes, one every 100 ms.
	writes := func(n int, letter string, from, took time.Duration, status int) (all []Operation) {
		for i := range n {
			o := Operation{Kind: Put, Setting: letter, Status: status, Outcome: Unknown}
			o.Start = from + time.Duration(i)*100*time.Millisecond
			o.End = o.Start + took
			if status == http.StatusCreated {
				o.Outcome = Done
			}
			all = append(all, o)
		}
		return all
	}
	const ms, ok, unavailable = time.Millisecond, http.StatusCreated, http.StatusServiceUnavailable
	quorum := writes(40, "q", 10*ms, ms, ok)
	rejected := writes(10, "d", 0, ms, unavailable)
	timeout := writes(1, "d", 0, ClientTimeout, 0)
	changed := func(all []Operation, change func(*Operation)) []Operation {
		all = slices.Clone(all)
		for i := range all {
			change(&all[i])
		}
		return all
	}
	for name, c := range map[string]struct {
		history [][]Operation
		want    int
	}{
		"all writes are rejected":     {[][]Operation{rejected, quorum}, 1},
		"all writes time out":         {[][]Operation{timeout, quorum}, 1},
		"all writes succeed too late": {[][]Operation{writes(1, "d", 0, 2*ClientTimeout, ok), quorum}, 1},
		"some writes are rejected":    {[][]Operation{rejected, writes(10, "d", 50*ms, ms, ok), quorum}, 0},
		"one of many writes is slow":  {[][]Operation{timeout, writes(30, "d", 50*ms, ms, ok), quorum}, 0},
		"the machine stalls":          {[][]Operation{timeout, writes(10, "q", 10*ms, ClientTimeout, ok)}, 0},
		"there is no majority":        {[][]Operation{rejected, writes(40, "q", 10*ms, ms, unavailable)}, 0},
		"only w=1 succeeds":           {[][]Operation{rejected, writes(40, "o", 10*ms, ms, ok)}, 0},
		"the requests are invalid":    {[][]Operation{writes(10, "d", 0, ms, http.StatusBadRequest), quorum}, 0},
		"the node is overloaded": {
			[][]Operation{changed(rejected, func(o *Operation) { o.Overloaded = true }), quorum}, 0,
		},
		"quorum writes succeed on another node": {
			[][]Operation{rejected, changed(quorum, func(o *Operation) { o.Node = 1 })}, 0,
		},
	} {
		got := FindOutages(slices.Concat(c.history...))
		if len(got) != c.want || c.want > 0 && !got[0].Covers(c.history[0][0]) {
			t.Errorf("%s: got the outages %v, want %d around the first write", name, got, c.want)
		}
	}
}

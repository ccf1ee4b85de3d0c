package history

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckSerializable(t *testing.T) {
	// done is a successful transaction on two lists, starting with the given one.
	done := func(id, end int64, first, appends int, lengths ...int64) listTransaction {
		return listTransaction{id: id, end: end, lists: []int{first, 1 - first}, appends: appends, lengths: lengths}
	}
	write := done(1, 4, 0, 2, 1, 1)
	unknown := listTransaction{id: 1, lists: []int{0, 1}, appends: 2}
	rejected := unknown
	rejected.isRejected = true
	type all = []listTransaction
	both := [][]int64{{1}, {1}}
	neither := [][]int64{nil, nil}
	for name, c := range map[string]struct {
		history all
		final   [][]int64
		want    string
	}{
		"concurrent read":    {all{write, done(2, 3, 0, 0, 0, 0), done(5, 6, 0, 0, 1, 1)}, both, "<nil>"},
		"late effect":        {all{unknown, done(5, 6, 0, 0, 0, 0)}, both, "<nil>"},
		"no effect":          {all{unknown}, neither, "<nil>"},
		"stale read":         {all{write, done(2, 5, 0, 0, 0, 0), done(6, 7, 0, 0, 0, 0)}, both, "precede"},
		"torn read":          {all{write, done(2, 3, 0, 0, 1, 0)}, both, "precede"},
		"read goes back":     {all{unknown, done(2, 3, 0, 0, 1, 1), done(4, 5, 0, 0, 0, 0)}, both, "precede"},
		"write skew":         {all{done(1, 3, 0, 1, 1, 0), done(2, 4, 1, 1, 1, 0)}, [][]int64{{1}, {2}}, "precede"},
		"dirty read":         {all{unknown, done(2, 3, 0, 0, 1, 1)}, neither, "contradicts"},
		"lost write":         {all{write}, neither, "instead of"},
		"half a transaction": {all{unknown}, [][]int64{{1}, nil}, "instead of"},
		"applied twice":      {all{unknown}, [][]int64{{1, 1}, {1, 1}}, "instead of"},
		"rejected write":     {all{rejected}, both, "rejected"},
		"lost field":         {all{write}, [][]int64{{-1}, {-1}}, "hash"},
		"phantom":            {nil, both, "no client"},
	} {
		if got := fmt.Sprint(checkSerializable(c.history, c.final)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

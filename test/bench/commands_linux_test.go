package main

import (
	"slices"
	"strings"
	"testing"
)

func TestEveryCommandFamilyHasASmallAndALargeInput(t *testing.T) {
	sizes := make(map[string][]int)
	seen := make(map[string]bool)
	for _, row := range planCommands() {
		if seen[row.String()] {
			t.Errorf("two rows are called %s", row)
		}
		seen[row.String()] = true
		for _, name := range row.commands() {
			sizes[name] = append(sizes[name], row.input.size)
		}
		row.queue(new(appClient)) // panics for an unknown variable
	}
	for _, family := range []string{ // one command stands for each
		"GET", "BITCOUNT", "PFADD", "HGET", "SISMEMBER", "ZINCRBY", "LINDEX", "XADD",
		"COPY", "MULTI", "EVAL", "PUBLISH", "PING",
	} {
		if all := sizes[family]; len(all) == 0 || slices.Max(all) < 100*slices.Min(all) {
			t.Errorf("the inputs of %s have the sizes %v, want a range of at least 1 to 100", family, all)
		}
	}
}

func TestCommandsAreSummarizedByTheirMultiples(t *testing.T) {
	var costs commandCosts
	for i, multiple := range []float64{3, 12, 1, 5, 6, 2, 2, 2, 1.5, 4, 2, 9} {
		row := commandRow{name: "GET", input: commandInput{i, "bytes"}, template: "GET k"}
		if multiple > 6 {
			row.name = "SET"
			row.template = "GET k; SET k v"
		}
		costs = append(costs, commandCost{row, 100 * multiple, 100})
	}
	want := "The median of the 12 rows is 2.5 times Valkey's CPU time. Rows above 5: 3, of which reads: 1."
	if got := costs.summary(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	worst := costs.worst().table().rows
	if got := strings.Join(worst[0], "|"); len(worst) != 10 || got != "SET|1 bytes|1,200|100|12.0" || worst[9][4] != "2.0" {
		t.Errorf("got the worst rows %q, want ten from 12.0 down to 2.0", worst)
	}
}

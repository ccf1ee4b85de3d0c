//go:build linux

package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/test/support/release"
)

// notMeasured is the verdict on a goal that the run has no figures for.
const notMeasured = "not measured"

// goalTable compares the results with the goals.
func (r *report) goalTable() *table {
	t := &table{header: []string{"work", "goal", "measured", ""}}
	r.addWorkloadGoals(t)
	r.addGrowthGoals(t)
	return t
}

// addGoal adds a row with a goal and the figures got. measured is false if there are no figures.
func (t *table) addGoal(work, goal string, measured, met bool, got string) {
	verdict := "missed"
	switch {
	case !measured:
		got = "-"
		verdict = notMeasured
	case met:
		verdict = "met"
	}
	t.addRow(work, goal, got, verdict)
}

func (r *report) addWorkloadGoals(t *table) {
	put := workload{op: load.Put, level: "3", size: baseSize, connections: baseConnections}
	fresh := put
	single := put
	fresh.fresh = true
	single.connections = 1
	three := workload{op: load.Get, level: "3", size: baseSize, connections: baseConnections}
	one := three
	one.level = "1"
	against := func(c workload, subject, rival string, factor float64, goal string) {
		a := throughputOf(r.findSample(c, subject))
		b := throughputOf(r.findSample(c, rival))
		t.addGoal(c.name(), goal, a > 0 && b > 0, a >= factor*b, formatRatio(a, b)+" ×")
	}
	faster := func(c workload, rival string, factor float64) {
		against(c, "snakes", rival, factor, fmt.Sprintf("≥ %v × %s", factor, rival))
	}
	soonerThan := func(c workload, subject string, q float64, rival string, factor float64) {
		goal := fmt.Sprintf("p%v ≤ %v × %s's", 100*q, factor, rival)
		if subject != "snakes" {
			goal = "by Redis " + goal
		}
		a := r.findSample(c, subject)
		b := r.findSample(c, rival)
		if a == nil || b == nil {
			t.addGoal(c.name(), goal, false, false, "")
			return
		}
		ours := a.Quantile(q)
		theirs := b.Quantile(q)
		t.addGoal(c.name(), goal, true, ours.Seconds() <= factor*theirs.Seconds(),
			fmt.Sprintf("%s ×, %s", formatRatio(ours.Seconds(), theirs.Seconds()), formatDuration(ours)))
	}
	sooner := func(c workload, q float64, rival string, factor float64) { soonerThan(c, "snakes", q, rival, factor) }
	faster(put, "valkey", 0.9)
	sooner(put, 0.99, "valkey", 1.2)
	faster(fresh, "etcd", 2)
	sooner(single, 0.5, "etcd", 1)
	sooner(single, 0.5, "other", 1.05) // two runs of the same build differ by 5 %
	faster(three, "etcd", 2.5)
	faster(one, "bare", 0.9)
	against(put, "closed", "snakes", 0.8, "with a secret ≥ 0.8 × without")
	against(put, "redis", "valkey", 1.3, "by Redis ≥ 1.3 × valkey")
	soonerThan(put, "redis", 0.99, "valkey", 1)
	against(one, "redis", "valkey", 0.95, "by Redis ≥ 0.95 × valkey")
	against(three, "redis", "etcd", 3, "by Redis ≥ 3 × etcd")
	count := workload{op: load.Put, level: "3", size: baseSize, connections: baseConnections, counts: true}
	counted := throughputOf(r.findSample(count, "redis"))
	t.addGoal(count.name(), "by Redis ≥ 3,000/s", counted > 0, counted >= 3000, formatCount(counted)+"/s")
	now := r.findSample(put, "snakes")
	then := r.findSample(put, "other")
	const goal = "CPU ≤ 1.1 × the previous release's"
	commit := r.rivalVersion("other")
	if now == nil || then == nil || commit == "" || !strings.HasPrefix(release.Previous().Commit, commit) {
		t.addGoal(put.name(), goal, false, false, "")
		return
	}
	a := now.perRequest(now.cpu)
	b := then.perRequest(then.cpu)
	t.addGoal(put.name(), goal, true, a > 0 && a.Seconds() <= 1.1*b.Seconds(),
		fmt.Sprintf("%s ×, %s", formatRatio(a.Seconds(), b.Seconds()), formatDuration(a)))
}

// findSample returns the results of a workload on a system, or nil if there are none.
func (r *report) findSample(c workload, system string) *sample {
	for _, o := range r.outcomes {
		if o.workload == c {
			return o.samples[system]
		}
	}
	return nil
}

// manyKeys is the minimum number of keys for measuring the memory per key. With fewer, the result
// is dominated by noise, because even two empty processes differ by a megabyte or two.
const manyKeys = 100_000

func (r *report) addGrowthGoals(t *table) {
	g := r.growth
	if g == nil {
		for _, work := range []string{"1,000,000 keys", "idle, no keys", "10,000 to 1,000,000 keys"} {
			t.addGoal(work, "", false, false, "")
		}
		return
	}
	first := g.stages[0]
	last := g.stages[len(g.stages)-1]
	with := formatCount(float64(last.keys)) + " keys"
	whole := last.keys >= g.wanted // fewer keys do not show that the goal is met
	ready := max(g.stopped, g.killed)
	t.addGoal("three nodes without data", "a cluster ≤ 2 s after their start",
		g.started > 0, g.started <= 2*time.Second, formatDuration(g.started))
	t.addGoal(with, "ready ≤ 3 s after restart", true, whole && ready <= 3*time.Second, formatDuration(ready))
	status := max(g.digest.quantile(0.99), g.members.quantile(0.99))
	t.addGoal(with, "digest and members ≤ 5 ms (p99)",
		true, whole && status <= 5*time.Millisecond, formatDuration(status))
	t.addGoal(with, "web UI ≤ 50 ms (p99) and 100 KB",
		true, whole && g.page.quantile(0.99) <= 50*time.Millisecond && g.pageBytes <= 100_000,
		fmt.Sprintf("%s, %d bytes", formatDuration(g.page.quantile(0.99)), g.pageBytes))
	each := (float64(g.afterRestart) - float64(g.idle[0].memory)) / float64(last.keys)
	t.addGoal(with, "memory ≤ 200 B a key, without values",
		last.keys >= manyKeys, whole && each <= 200, fmt.Sprintf("%.0f B", each))
	i := g.idle[0]
	t.addGoal("idle, no keys", "≤ 0.5 % of a core, ≤ 30 MB, no writes",
		true, i.cpu <= 0.005 && i.memory <= 30e6 && i.written == 0,
		fmt.Sprintf("%.2f %%, %s, %s B", 100*i.cpu, formatMegabytes(i.memory), formatCount(float64(i.written))))
	var falls []string
	worst := 0.0
	for _, pair := range []struct {
		name          string
		before, after sample
	}{{"PUT", first.put, last.put}, {"GET r=3", first.get, last.get}, {"GET r=1", first.one, last.one}} {
		fall := 1 - pair.after.Throughput()/max(pair.before.Throughput(), 1)
		worst = max(worst, fall)
		falls = append(falls, fmt.Sprintf("%s %.0f %%", pair.name, 100*fall))
	}
	t.addGoal(formatCount(float64(first.keys))+" to "+with, "throughput falls ≤ 20 %",
		true, whole && worst <= 0.2, strings.Join(falls, ", "))
}

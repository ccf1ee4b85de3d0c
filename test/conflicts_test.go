//go:build e2e

package test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// fetchValues returns all values of a key according to one node.
func fetchValues(n *cluster.Node, key string) (all client.Values, err error) {
	answer := n.Do("GET", "/-/conflicts/"+key, "")
	if err := answer.Expect(200); err != nil {
		return all, err
	}
	return all, json.Unmarshal([]byte(answer.Body), &all)
}

// checkValues returns an error unless all nodes agree that a key has these values, and on which one
// is current.
func checkValues(key string, nodes []*cluster.Node, values ...string) error {
	var errs []error
	var first string
	for _, n := range nodes {
		all, err := fetchValues(n, key)
		var found []string
		for _, v := range all.Values {
			if value := v.Value(); value != nil {
				found = append(found, string(value.Data))
			}
		}
		if first == "" {
			first = all.ETag
		}
		slices.Sort(found)
		if err == nil && (!slices.Equal(found, values) || !all.Values[0].Current || all.ETag != first) {
			err = fmt.Errorf("%s tells of %s: %q as %s, want %q as %s", n, key, found, all.ETag, values, first)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Both sides of a network partition write the same keys at consistency level one. One key is
// deleted on one side.
func TestConflictingValuesCanBeReadMergedAndPicked(t *testing.T) {
	t.Parallel()
	const keys = 500
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	c.Start()
	lone, others := c.Node(0), c.Nodes()[1:]
	must(t, lone.Put("quiet", "before").Expect(201))
	must(t, lone.Put("deleted", "milk").Expect(201))
	c.Cut([]int{0}, []int{1, 2})
	key := func(i int) string { return fmt.Sprintf("cart%d", i) }
	for i := range keys {
		here, there := lone, others[i%2]
		if i%2 == 0 { // the later write wins
			here, there = there, here
		}
		for _, n := range []*cluster.Node{here, there} {
			must(t, n.Put(key(i)+"?w=1", "from "+n.String()).Expect(201))
		}
	}
	must(t, lone.Do("DELETE", "/deleted?w=1", "").Expect(204))
	must(t, others[0].Put("deleted?w=1", "milk,eggs").Expect(201))
	for i := range 3 { // only one side writes it: no conflict
		must(t, lone.Put("quiet?w=1", fmt.Sprint(i)).Expect(201))
	}
	c.Heal()
	healed := time.Now()
	c.AwaitMembers(time.Minute)
	c.AwaitConverged(time.Minute)
	haveAll := func(nodes []*cluster.Node) error {
		var checks errgroup.Group
		checks.SetLimit(16)
		for i := range keys {
			checks.Go(func() error { return checkValues(key(i), nodes, "from "+lone.String(), "from "+others[i%2].String()) })
		}
		return checks.Wait()
	}
	c.Await(time.Minute, "both values of each key on all nodes", func() error { return haveAll(c.Nodes()) })
	t.Logf("all nodes tell all values %v after the end of the split", time.Since(healed).Round(time.Millisecond))
	var deleted client.ConflictValue
	c.Await(time.Minute, "the delete on all nodes", func() error {
		for _, n := range c.Nodes() {
			all, err := fetchValues(n, "deleted")
			if err != nil || len(all.Values) != 2 || all.Values[0].Deleted || !all.Values[1].Deleted {
				return fmt.Errorf("%s has %+v, %v, want a value and a delete", n, all.Values, err)
			}
			deleted = all.Values[1]
		}
		return nil
	})
	if all, err := fetchValues(lone, "quiet"); err != nil || len(all.Values) != 1 {
		t.Errorf("a key that only one side wrote: got %+v, %v", all, err)
	}

	lone.Kill()
	lone.Wipe()
	must(t, haveAll(others))
	all, err := fetchValues(others[0], key(0))
	must(t, err)
	must(t, others[1].Put(key(0), "plain").Expect(201)) // a plain write does not resolve the conflict
	must(t, others[1].Do("PUT", "/"+key(0), "merged", "If-Match: "+all.ETag).Expect(412))
	all, err = fetchValues(others[0], key(0))
	must(t, err)
	must(t, others[1].Do("PUT", "/"+key(0), "merged", "If-Match: "+all.ETag).Expect(201))
	must(t, checkValues(key(0), others, "merged"))
	must(t, others[0].Get(key(0)).Expect(200, "merged"))

	// Repeat this with the CLI. One key is merged, and the deleted key is left as it is.
	snakes := func(args ...string) string {
		out, err := others[0].Snakes(t, args...)
		if err != nil {
			t.Fatalf("snakes %v: %v\n%s", args, err, out)
		}
		return out
	}
	if out := snakes("conflicts"); strings.Count(out, "\n") != keys || !strings.Contains(out, "   1  cart7\n") {
		t.Errorf("snakes conflicts: got %d lines, want %d:\n%.300s", strings.Count(out, "\n"), keys, out)
	}
	all, err = fetchValues(others[0], key(1))
	must(t, err)
	lost := all.Values[1]
	if out := snakes("conflicts", key(1)); !strings.Contains(strings.Join(strings.Fields(out), " "), strings.Trim(lost.ETag, `"`)+" lost ") {
		t.Errorf("snakes conflicts %s: got\n%s", key(1), out)
	}
	snakes("conflicts", key(1), "--pick", strings.Trim(lost.ETag, `"`))
	must(t, checkValues(key(1), others, string(lost.Value().Data)))
	if out := snakes("conflicts", "deleted"); !strings.HasSuffix(out, "  (deleted)\n") {
		t.Errorf("snakes conflicts deleted: got\n%s", out)
	}
	snakes("conflicts", "deleted", "--pick", strings.Trim(deleted.ETag, `"`))
	must(t, others[0].Get("deleted").Expect(404))
	c.Await(time.Minute, "status says so", func() error {
		out, _ := others[0].Snakes(t, "status")
		if !strings.Contains(out, fmt.Sprintf("%d keys have conflicting values; list them with 'snakes conflicts'", keys-2)) {
			return fmt.Errorf("got\n%s", out)
		}
		return nil
	})
}

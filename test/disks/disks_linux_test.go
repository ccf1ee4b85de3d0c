//go:build system

package disks

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

func TestMain(m *testing.M) {
	volume.PrivateMounts()
	os.Exit(cluster.Main(m))
}

var must = cluster.Must

// onVolumes starts three nodes, each with its own file system.
func onVolumes(t *testing.T) (*cluster.Cluster, []*volume.Volume) {
	t.Helper()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	var volumes []*volume.Volume
	for _, n := range c.Nodes() {
		v := volume.New(t, volume.Kind{Type: "ext4", Mount: "errors=remount-ro"}, 64<<20)
		t.Cleanup(func() {
			if n.Running() {
				n.Kill()
			}
		})
		n.Data = filepath.Join(v.Dir, "data")
		volumes = append(volumes, v)
	}
	c.Start()
	return c, volumes
}

// agree returns an error unless the status command, and readiness, members and metrics of each
// node, all say whether plain writes succeed.
func agree(t *testing.T, c *cluster.Cluster, pass bool) error {
	var errs []error
	said := func(who any, what string, got bool) {
		if got != pass {
			errs = append(errs, fmt.Errorf("%v: %s", who, what))
		}
	}
	verdict, err := c.Node(0).Exec(cluster.Binary(t), "status")
	exit, _ := errors.AsType[*exec.ExitError](err)
	said("status", verdict, exit == nil || exit.ExitCode() != 4)
	said("status", verdict, !strings.HasPrefix(verdict, "NO WRITES"))
	for _, n := range c.Nodes() {
		ready := n.Do("GET", "/-/ready", "").Body
		said(n, ready, strings.Contains(ready, "[+] default write level reachable"))
		metrics := n.Do("GET", "/-/metrics", "").Body
		said(n, "metrics", strings.Contains(metrics, "\nsnakes_node_writable 1\n"))
		m, err := n.Members()
		errs = append(errs, err)
		said(n, m.String(), m.Writable)
	}
	return errors.Join(errs...)
}

// keys is a set of keys that are written repeatedly, with the values that each may have.
type keys struct {
	c      *cluster.Cluster
	values map[string][]string
	writes int
}

// put writes one of the keys through a node.
func (k *keys) put(n *cluster.Node) cluster.Response {
	k.writes++
	key := fmt.Sprintf("key%d", k.writes%7)
	value := fmt.Sprintf("%d %s", k.writes, strings.Repeat("v", 64<<10))
	answer := n.Put(key, value)
	switch {
	case answer.Status == 201:
		k.values[key] = []string{value}
	case !strings.Contains(answer.Body, `"written":false`):
		k.values[key] = append(k.values[key], value) // a failed write may still become visible
	}
	return answer
}

// fill writes until a write is rejected.
func (k *keys) fill(t *testing.T) {
	t.Helper()
	for range 2000 {
		if answer := k.put(k.c.Node(0)); answer.Status != 201 {
			return
		}
	}
	t.Fatal("a full disk takes everything")
}

// readable returns an error unless a plain read of each key at each node returns a value that it
// may have.
func (k *keys) readable() error {
	var errs []error
	for key, values := range k.values {
		for _, n := range k.c.Nodes() {
			if got := n.Get(key); got.Status != 200 || !slices.Contains(values, got.Body) {
				errs = append(errs, fmt.Errorf("%.400s; want one of %d values", got, len(values)))
			}
		}
	}
	return errors.Join(errs...)
}

// refused checks that all nodes learn which disks reject writes, and then reject writes with the
// same status and advice before they store anything. Existing values must stay readable.
func (k *keys) refused(t *testing.T, status int, disks, advice string) {
	t.Helper()
	k.c.Await(time.Minute, "everything to say that writes do not pass", func() error {
		for _, n := range k.c.Nodes() {
			if ready := n.Do("GET", "/-/ready", ""); !strings.Contains(ready.Body, "and 1 can store it: "+disks+"\n") {
				return fmt.Errorf("%s, want that %s", ready, disks)
			}
		}
		return agree(t, k.c, false)
	})
	details := make(map[string]bool)
	for _, n := range k.c.Nodes() {
		for range 3 {
			answer := k.put(n)
			p, err := answer.ExpectProblem(status, "disk-full", "quorum", "not-ready")
			if err != nil || p.Written != false {
				t.Errorf("got %s, %v; want that nothing was written", answer, err)
			}
			details[p.Detail] = true
		}
	}
	for detail := range details {
		if len(details) > 1 || !strings.Contains(detail, disks) || !strings.Contains(detail, advice) {
			t.Errorf("got %d answers, one of them %q; want one with %q and %q", len(details), detail, disks, advice)
		}
	}
	if err := k.readable(); err != nil {
		t.Errorf("after writes were refused: %v", err)
	}
	must(t, k.c.Node(0).Put("where?w=1", "it can pass").Expect(201))
}

// nearlyFull returns an error unless readiness, metrics and status report that the disk of a node
// is nearly full.
func nearlyFull(t *testing.T, n *cluster.Node) error {
	ready, metrics := n.Do("GET", "/-/ready", ""), n.Do("GET", "/-/metrics", "").Body
	status, _ := n.Exec(cluster.Binary(t), "status") // the exit code also reflects other problems
	left := regexp.MustCompile(`snakes_disk_left_ratio\{of="room"\} (\S+)`).FindStringSubmatch(metrics)
	if left == nil {
		return fmt.Errorf("no ratio in %.300s", metrics)
	}
	ratio, err := strconv.ParseFloat(left[1], 64)
	if err != nil || ratio >= 0.05 || ready.Status != 200 || !strings.Contains(ready.Body, "[!] nearly full: the disk has ") ||
		!strings.Contains(status, n.Name+" has ") {
		return fmt.Errorf("got the ratio %s, %s and %s", left[1], ready, status)
	}
	return nil
}

// leadsToFullDisk returns an error unless status first reports that reads still work, and then
// suggests a command that shows the full disk of a node.
func leadsToFullDisk(t *testing.T, c *cluster.Cluster) error {
	t.Helper()
	status, _ := c.Node(0).Exec(cluster.Binary(t), "status") // it exits with 4
	if !strings.HasPrefix(status, "NO WRITES  Writes fail, but reads continue: 2 of 3 members must store each write, but 1 can: the disks of n1 and n2 are full.") {
		return fmt.Errorf("got %s", status)
	}
	_, rest, _ := strings.Cut(status, "\n  $ ")
	command, _, _ := strings.Cut(rest, "\n")
	space, err := c.Node(1).Exec("sh", "-c", command)
	if err != nil || command != "df -h "+c.Node(1).Data || !strings.Contains(space, filepath.Dir(c.Node(1).Data)) {
		return fmt.Errorf("%s printed %s %w", command, space, err)
	}
	return nil
}

func TestWritesThatTooFewDisksTakeAreRefusedAndHarmNoKey(t *testing.T) {
	c, volumes := onVolumes(t)
	k := &keys{c: c, values: make(map[string][]string)}
	for range 14 {
		must(t, k.put(c.Node(0)).Expect(201))
	}
	must(t, agree(t, c, true))

	must(t, volumes[1].Fill(10<<20)) // a little over 8 MiB of this is reserved for deletes
	c.Await(time.Minute, "a disk to be named before it is full", func() error { return nearlyFull(t, c.Node(1)) })
	must(t, k.put(c.Node(1)).Expect(201))
	must(t, agree(t, c, true))
	must(t, volumes[1].Empty())

	must(t, volumes[1].Fill(0))
	must(t, volumes[2].Fill(0))
	k.fill(t)
	k.refused(t, 507, "the disks of n1 and n2 are full", "Free disk space on n1 and n2, or delete keys")
	must(t, leadsToFullDisk(t, c))
	must(t, c.Node(1).Delete("key0").Expect(204))
	delete(k.values, "key0")

	must(t, volumes[1].Empty())
	must(t, volumes[2].Empty())
	c.Await(time.Minute, "writes to pass again by themselves", func() error { return agree(t, c, true) })
	must(t, k.put(c.Node(1)).Expect(201))

	must(t, volumes[1].Fill(0))
	must(t, volumes[2].Forbid())
	k.fill(t)
	k.refused(t, 507, "the disk of n1 is full, and that of n2 failed", "Free disk space on n1, or delete keys")

	must(t, volumes[1].Empty())
	c.Await(time.Minute, "writes to pass on two", func() error { return k.put(c.Node(1)).Expect(201) })
	must(t, volumes[1].Forbid()) // must be detected without a client write
	k.refused(t, 503, "the disks of n1 and n2 failed", "restart the nodes")

	for i := range 2 {
		c.Node(i + 1).KillIfRunning()
		must(t, volumes[i+1].Restore())
		c.Node(i + 1).Start()
	}
	c.AwaitMembers(time.Minute)
	c.Await(time.Minute, "all to be well after the restart", func() error { return errors.Join(agree(t, c, true), k.readable()) })
}

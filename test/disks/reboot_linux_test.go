//go:build system

package disks

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/resptest"
	"github.com/protocol7/snakes/test/support/volume"
)

const (
	// beforeLimit is less than the 45 s after which a node is ready in any case.
	beforeLimit = 35 * time.Second
	loadingLine = "the newest values are not cached"
	loadedLine  = "loaded the newest values"
)

// slowReads makes a warm-up last for minutes, while the node can still start and write.
var slowReads = volume.Speed{IOPS: 1e5, BytesPerSecond: 1e9, ReadLatency: 20 * time.Millisecond}

// rebooted is a cluster with database 0, whose nodes each have a volume.
type rebooted struct {
	*cluster.Cluster
	t       *testing.T
	volumes map[*cluster.Node]*volume.Volume
}

func startRebooted(t *testing.T, options cluster.Options) *rebooted {
	return startRebootedOn(t, "ext4", options)
}

func startRebootedOn(t *testing.T, fileSystem string, options cluster.Options) *rebooted {
	c := &rebooted{cluster.New(t, options), t, make(map[*cluster.Node]*volume.Volume)}
	for _, n := range c.Nodes() {
		v := volume.New(t, volume.Kind{Type: fileSystem, IsLimited: true}, 1<<30)
		t.Cleanup(n.KillIfRunning)
		n.Data = filepath.Join(v.Dir, "data")
		c.volumes[n] = v
	}
	c.Start()
	c.Await(time.Minute, "the database", func() error {
		_, err := c.Node(0).Snakes(t, "db", "create", "0")
		return err
	})
	return c
}

// send sends commands on a new connection, in one pipeline per 100, and returns the replies.
func (c *rebooted) send(n *cluster.Node, commands ...[]string) (replies []resptest.Reply) {
	c.t.Helper()
	conn, err := net.Dial("tcp", n.Addr())
	must(c.t, err)
	defer conn.Close()
	in := bufio.NewReader(conn)
	for pipeline := range slices.Chunk(commands, 100) {
		var request []byte
		for _, command := range pipeline {
			request = redis.AppendCommand(request, command...)
		}
		_, err := conn.Write(request)
		must(c.t, errors.Join(err, conn.SetDeadline(time.Now().Add(time.Minute))))
		for range pipeline {
			reply, err := resptest.Read(in)
			must(c.t, err)
			replies = append(replies, reply)
		}
	}
	return replies
}

// forKeys sends a command for the keys from first to before end, and fails the test unless all succeed.
func (c *rebooted) forKeys(n *cluster.Node, first, end int, name string, args ...string) {
	c.t.Helper()
	var commands [][]string
	for i := first; i < end; i++ {
		commands = append(commands, append([]string{name, fmt.Sprint("k", i)}, args...))
	}
	for _, reply := range c.send(n, commands...) {
		if reply.Kind == '-' || reply.Null {
			c.t.Fatalf("%s: got %v", name, reply)
		}
	}
}

// awaitFiles waits until all keys of n have their files.
func (c *rebooted) awaitFiles(n *cluster.Node) {
	c.Await(2*time.Minute, "all files", func() error {
		return contains(n.Do("GET", "/-/metrics", "").Body, "\nsnakes_unfiled_records 0\n")
	})
}

// settle waits until all keys have their files, and restarts the nodes, which leaves no value in their memory.
func (c *rebooted) settle() {
	for _, n := range c.Nodes() {
		c.awaitFiles(n)
		n.Restart()
		c.awaitReadiness(n, "")
		c.awaitWarmUp(n)
	}
}

// forFiles calls use with the file of each key.
func (c *rebooted) forFiles(n *cluster.Node, use func(*os.File)) {
	paths, err := filepath.Glob(filepath.Join(n.Data, "keys/*/*"))
	must(c.t, err)
	for _, path := range paths {
		func() {
			f, err := os.Open(path)
			must(c.t, err)
			defer f.Close()
			use(f)
		}()
	}
}

// launchCold starts a stopped node with an empty page cache.
func (c *rebooted) launchCold(n *cluster.Node, speed volume.Speed) {
	v := c.volumes[n]
	must(c.t, errors.Join(v.Limit(volume.Speed{}), v.Restore(), v.Limit(speed)))
	n.Launch()
}

// awaitReadiness waits until n fails the given check, or is ready if that is "".
func (c *rebooted) awaitReadiness(n *cluster.Node, check string) {
	c.t.Helper()
	c.Await(beforeLimit, "the readiness check "+check, func() error {
		if check == "" {
			return n.Do("GET", "/-/ready", "").Expect(200)
		}
		return contains(n.Do("GET", "/-/ready", "").Body, "[-] "+check)
	})
}

// wantLoading fails the test unless the last warm-up of n is still in progress.
func (c *rebooted) wantLoading(n *cluster.Node) {
	c.t.Helper()
	if !isLoading(n) {
		c.t.Fatalf("%v is not warming up", n)
	}
}

func isLoading(n *cluster.Node) bool {
	log := n.Log()
	return strings.LastIndex(log, loadingLine) > strings.LastIndex(log, loadedLine)
}

// awaitWarmUp removes the limit of the volume of n, and waits until no warm-up is in progress.
func (c *rebooted) awaitWarmUp(n *cluster.Node) {
	must(c.t, c.volumes[n].Limit(volume.Speed{}))
	c.Await(2*time.Minute, "the end of the warm-up", func() error {
		if isLoading(n) {
			return errors.New("the node is still loading")
		}
		return nil
	})
}

// countReads returns the number of disk reads of n during do.
func (c *rebooted) countReads(n *cluster.Node, do func()) int {
	before, err := c.volumes[n].Reads()
	must(c.t, err)
	do()
	after, err := c.volumes[n].Reads()
	must(c.t, err)
	return after - before
}

func contains(text, want string) error {
	if !strings.Contains(text, want) {
		return fmt.Errorf("got %.500q, want %q", text, want)
	}
	return nil
}

func TestReadinessAfterAReboot(t *testing.T) {
	c := startRebooted(t, cluster.Options{Nodes: 3})
	// A file of this size has no neighbour in the same disk request.
	c.forKeys(c.Node(0), 0, 800, "SET", strings.Repeat("v", 64<<10))
	c.settle()
	n, other := c.Node(2), c.Node(1)

	t.Log("A node with cached files loads nothing.")
	var mappings [][]byte
	c.forFiles(n, func(f *os.File) { // keeps the file cached
		mapping, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ, unix.MAP_SHARED|unix.MAP_LOCKED)
		must(t, err)
		mappings = append(mappings, mapping)
	})
	warmUps := strings.Count(n.Log(), loadingLine)
	n.Restart()
	c.awaitReadiness(n, "")
	for _, mapping := range mappings {
		must(t, unix.Munmap(mapping))
	}
	if strings.Count(n.Log(), loadingLine) > warmUps {
		t.Fatal("the node has started a warm-up")
	}

	t.Log("A rebooted node serves requests, but fails health checks until it has loaded its values.")
	n.Stop()
	c.launchCold(n, slowReads)
	c.awaitReadiness(n, "warm")
	must(t, contains(fmt.Sprint(c.send(n, []string{"PING"}, []string{"INCR", "n"})), `is loading its newest values`))
	must(t, n.Put("written?w=all", "v").Expect(201))
	c.forKeys(n, 0, 3, "GET")
	must(t, contains(n.Do("GET", "/-/ui/", "").Body, "is loading its newest values"))
	output, _ := other.Exec(cluster.Binary(t), "status", "-o", "json") // a degraded cluster has an exit code
	must(t, contains(output, `"warming-up"`))
	members, err := n.Members()
	must(t, err)
	master := c.send(n, []string{"SENTINEL", "get-master-addr-by-name", members.Cluster})[0]
	if len(master.Items) != 2 || master.Items[1].Text == fmt.Sprint(n.Port) {
		t.Errorf("got the master %v, want another node", master)
	}
	c.awaitReadiness(n, "warm")
	c.awaitWarmUp(n)
	must(t, contains(n.Log(), loadedLine))
	c.awaitReadiness(n, "")

	t.Log("The wait ends before status --wait gives up, and the warm-up continues.")
	n.Stop()
	began := time.Now()
	slowerReads := slowReads
	slowerReads.ReadLatency *= 3
	c.launchCold(n, slowerReads)
	c.awaitReadiness(n, "warm")
	_, err = other.Exec(cluster.Binary(t), "backup", filepath.Join(t.TempDir(), "backup"))
	must(t, err)
	_, err = n.Exec(cluster.Binary(t), "status", "--wait", "ready")
	must(t, err)
	if took := time.Since(began); took < 45*time.Second || took > time.Minute {
		t.Errorf("the node was ready after %v, want 45s", took)
	}
	c.wantLoading(n)

	t.Log("The wait ends when another member fails, and does not resume when that member returns.")
	n.Stop()
	c.launchCold(n, slowReads)
	c.awaitReadiness(n, "warm")
	other.Kill()
	c.awaitReadiness(n, "")
	other.Start()
	c.AwaitMembers(time.Minute)
	must(t, n.Do("GET", "/-/ready", "").Expect(200))

	t.Log("A stop does not wait for the warm-up, and a node does not wait beside a dead member.")
	n.Stop()
	c.wantLoading(n)
	other.Kill()
	c.launchCold(n, slowReads)
	c.awaitReadiness(n, "")
	c.wantLoading(n)

	t.Log("After a power cut, no node waits, not even one that starts last.")
	other.Start()
	for _, n := range c.Nodes() {
		must(t, c.volumes[n].Cut())
		n.Kill()
	}
	for _, together := range [][]*cluster.Node{c.Nodes()[:2], c.Nodes()[2:]} {
		for _, n := range together {
			c.launchCold(n, slowReads)
		}
		for _, n := range together {
			c.awaitReadiness(n, "")
			c.wantLoading(n)
		}
	}
}

func TestWarmUpLoadsTheNewestValuesWithinTheMemoryLimit(t *testing.T) {
	const count, newest = 16_000, 2000 // 320 MB of files
	c := startRebooted(t, cluster.Options{Nodes: 1, Memory: 256 << 20})
	n := c.Node(0)
	value := strings.Repeat("v", 16<<10)
	c.forKeys(n, 0, count, "SET", value)
	c.forKeys(n, count, count+20, "SET", strings.Repeat(value, 8))
	for _, reply := range c.send(n, slices.Repeat([][]string{{"RPUSH", "jobs", value[:1000]}}, 5000)...) {
		must(t, contains(reply.String(), ":"))
	}
	c.settle()
	n.Stop()
	c.launchCold(n, volume.Speed{})
	c.awaitReadiness(n, "")
	c.awaitWarmUp(n)

	pages := 0
	c.forFiles(n, func(f *os.File) {
		var number int
		_, err := fmt.Sscanf(filepath.Base(f.Name()), ",0,k%d", &number)
		isPage := err != nil
		if isPage {
			pages++
		}
		switch isLoaded := wasLoaded(t, f); {
		case !isLoaded && (isPage || number >= count-newest):
			t.Fatalf("the recent file %s was not loaded", f.Name())
		case isLoaded && !isPage && number < count/2:
			t.Fatalf("%s was loaded, although the newer files take half of the memory", f.Name())
		}
	})
	if pages < 1000 {
		t.Errorf("the list has only %d pages", pages)
	}
	c.forKeys(n, 0, count, "GET")
}

// wasLoaded reports whether the start of f has been in the page cache since its volume was mounted. Some machines evict
// idle pages even if they have free memory.
func wasLoaded(t *testing.T, f *os.File) bool {
	var stat unix.Cachestat_t
	if err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Len: 1}, &stat, 0); err != nil {
		cluster.SkipMissing(t, "this test needs cachestat(2) of Linux 6.5: %v", err)
	}
	return stat.Cache+stat.Evicted > 0
}

func TestALargeColdDeleteSharesDiskRequests(t *testing.T) {
	const count = 5000
	c := startRebooted(t, cluster.Options{Nodes: 1})
	n := c.Node(0)
	c.forKeys(n, 0, count, "SET", strings.Repeat("v", 1000))
	c.settle()
	must(t, c.volumes[n].Sync())
	c.forFiles(n, func(f *os.File) { must(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)) })
	must(t, c.volumes[n].Limit(volume.Small))
	command := []string{"DEL"}
	for i := range count {
		command = append(command, fmt.Sprint("k", i))
	}
	reads := c.countReads(n, func() { must(t, contains(c.send(n, command)[0].String(), fmt.Sprint(count))) })
	if reads == 0 || reads > count/2 {
		t.Errorf("%d files took %d disk reads, want at least two files per read", count, reads)
	}
}

func TestWarmUpOnBtrfs(t *testing.T) {
	const count = 5000
	c := startRebootedOn(t, "btrfs", cluster.Options{Nodes: 1})
	n := c.Node(0)
	c.forKeys(n, 0, count, "SET", strings.Repeat("v", 1000)) // small enough for the metadata
	c.settle()
	n.Stop()
	warmUps := strings.Count(n.Log(), loadingLine)
	c.launchCold(n, volume.Speed{})
	c.awaitReadiness(n, "")
	if strings.Count(n.Log(), loadingLine) == warmUps {
		t.Fatal("the node has not started a warm-up")
	}
	c.awaitWarmUp(n)
	if reads := c.countReads(n, func() { c.forKeys(n, 0, count, "GET") }); reads > count/50 {
		t.Errorf("%d files took %d disk reads after the warm-up", count, reads)
	}
}

//go:build e2e

package test

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
)

// startWithOneSeed starts a protected cluster with the keys "key" and "1/key".
// The first node is the seed of the others, and gets firstArgs.
func startWithOneSeed(t *testing.T, c *cluster.Cluster, firstArgs ...string) {
	c.Node(0).Start(firstArgs...)
	for _, n := range c.Nodes()[1:] {
		n.Start("--join", c.Node(0).Addr())
	}
	c.AwaitMembers(time.Minute)
	for _, key := range []string{"/key", "/1/key"} {
		must(t, c.Node(1).Retry("PUT", key, "old").Expect(201))
	}
}

func TestWipedSeedJoinsWithoutServingOnItsOwn(t *testing.T) {
	t.Parallel()
	c, _ := newProtectedTrio(t)
	seed := c.Node(0)
	startWithOneSeed(t, c, "--join", seed.Addr())
	for _, awaitsFailure := range []bool{false, true} {
		seed.Kill()
		seed.Wipe()
		if awaitsFailure {
			c.AwaitState(time.Minute, "failed", seed)
		}
		seed.Start("--join", seed.Addr())
		must(t, seed.Retry("GET", "/key", "").Expect(200, "old")) // a cluster of its own would return 404
		c.AwaitMembers(time.Minute)
		must(t, seed.Retry("GET", "/1/key", "").Expect(200, "old"))
	}
}

func TestTwoWipedSeedsJoinTheirCluster(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 5, Protected: true})
	seeds := c.Nodes()[:2]
	join := []string{"--join", seeds[0].Addr() + "," + seeds[1].Addr()}
	for _, n := range c.Nodes() {
		n.Start(join...)
	}
	c.AwaitMembers(time.Minute)
	must(t, c.Node(2).Retry("PUT", "/1/key", "old").Expect(201))
	for _, n := range seeds {
		n.Kill()
		n.Wipe()
	}
	for _, n := range seeds {
		n.Name += "-new"
		n.Launch(join...)
	}
	for _, n := range seeds {
		n.AwaitResponse(time.Minute)
		must(t, n.Retry("GET", "/1/key", "").Expect(200, "old")) // a cluster of their own would return 404
	}
	c.AwaitMembers(time.Minute)
}

func TestWipedSeedJoinsAfterItHasCreatedItsDatabases(t *testing.T) {
	t.Parallel()
	c, _ := newProtectedTrio(t)
	seed := c.Node(0)
	startWithOneSeed(t, c, "--join", seed.Addr())
	for _, n := range c.Nodes() {
		n.Kill()
	}
	seed.Wipe()
	seed.Name = "new"
	seed.Start("--join", seed.Addr())
	must(t, seed.Retry("GET", "/1/key", "").Expect(404))
	seed.MustSnakes(t, "db", "list") // a node with seeds creates its databases on demand
	seed.MustSnakes(t, "status", "--wait", "atomic=0-15")
	seed.Stop()
	for _, n := range c.Nodes() {
		n.Start("--join", seed.Addr())
	}
	c.AwaitMembers(time.Minute)
	must(t, seed.Retry("GET", "/1/key", "").Expect(200, "old"))
}

func TestSuspensionCoversReplicasRedisAndRestarts(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	startWithOneSeed(t, c)
	first := c.Node(0)
	members := others(c, first)
	first.Kill()
	first.Wipe()
	for _, n := range members {
		n.Freeze()
	}
	first.Start()
	replica := c.AddNode()
	replica.Start("--join", first.Addr(), "--replica")
	must(t, replica.Retry("GET", "/1/key", "").Expect(404))
	for _, n := range members {
		n.Thaw()
	}
	c.Await(time.Minute, "the suspension", func() error { return first.Get("key").Expect(503) })
	must(t, errors.Join(replica.Get("key").Expect(503), replica.Put("key", "lost").Expect(503)))
	c.Await(time.Minute, "the reason of the replica", func() error {
		if got := replica.Get("-/ready").Body; !strings.Contains(got, "snakes status --server "+first.Addr()) {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})

	for _, n := range members {
		n.Freeze() // no invitation reaches the next process
	}
	first.Kill()
	first.Start()
	c.Await(time.Minute, "the reason for Redis clients", func() error {
		must(t, errors.Join(first.Get("key").Expect(503), replica.Get("key").Expect(503)))
		for _, command := range []string{`0 ["GET","key"]`, `1 ["SET","key","v"]`, `0 ["PUBLISH","news","v"]`} {
			database, body, _ := strings.Cut(command, " ")
			if got := first.Do("POST", "/-/redis/"+database, body).Body; !strings.Contains(got, "expects it as a member") {
				return fmt.Errorf("%s: got %s", command, got)
			}
		}
		return nil
	})
	raw, err := first.Dial(t.Context(), "tcp", first.Addr())
	must(t, err)
	defer raw.Close()
	must(t, raw.SetDeadline(time.Now().Add(time.Minute)))
	if _, err := redis.NewConn(raw).Do("GET", "key"); err == nil || !strings.Contains(err.Error(), "expects it as a member") {
		t.Errorf("got %v over the Redis protocol, want the reason for the suspension", err)
	}
}

func TestWipedFirstNodeRejectsItsFirstRequest(t *testing.T) {
	t.Parallel()
	c, _ := newProtectedTrio(t)
	startWithOneSeed(t, c)
	first := c.Node(0)
	first.Kill()
	first.Wipe()
	c.AwaitState(time.Minute, "failed", first)
	first.Start()
	must(t, errors.Join(first.Get("key").Expect(503), first.Put("key", "lost").Expect(503)))
	must(t, checkStatus(t, first, "mistaken-bootstrap", true))
}

func TestWipedFirstNodeWithANewNameFollowsEitherAdvice(t *testing.T) {
	t.Parallel()
	for _, joins := range []bool{true, false} {
		t.Run(fmt.Sprint("joins=", joins), func(t *testing.T) {
			t.Parallel()
			c, _ := newProtectedTrio(t)
			startWithOneSeed(t, c)
			first := c.Node(0)
			oldName := first.Name
			first.Kill()
			first.Wipe()
			c.AwaitState(time.Minute, "failed", first)
			first.Name = "new"
			first.Start()
			must(t, errors.Join(first.Get("key").Expect(503), first.Do("POST", "/-/locks/job", "").Expect(503)))
			reason := first.Get("-/ready").Body
			advice := regexp.MustCompile(`restart it with --join (\S+);.* forget (\S+) in the old cluster`).FindStringSubmatch(reason)
			if advice == nil || advice[2] != oldName {
				t.Fatalf("got %s, want the advice to join or to forget %s", reason, oldName)
			}
			if joins {
				first.Stop()
				first.Start("--join", advice[1])
				must(t, first.Retry("GET", "/key", "").Expect(200, "old"))
				c.AwaitMembers(time.Minute)
				return
			}
			c.Node(1).MustSnakes(t, "forget", advice[2], "--yes")
			c.Await(time.Minute, "the new cluster", func() error { return first.Get("key").Expect(404) })
		})
	}
}

func TestWipedFirstNodeRejectsRequestsAndCanJoin(t *testing.T) {
	t.Parallel()
	c, _ := newProtectedTrio(t)
	startWithOneSeed(t, c)
	first := c.Node(0)
	members := others(c, first)
	first.Kill()
	first.Wipe()
	for _, n := range members {
		n.Freeze()
	}
	first.Start()
	must(t, first.Retry("PUT", "/1/stray", "new").Expect(201))
	for _, n := range members {
		n.Thaw()
	}
	c.Await(time.Minute, "the suspension", func() error { return checkStatus(t, first, "mistaken-bootstrap", true) })
	for _, key := range []string{"key", "1/key", "1/stray"} {
		must(t, errors.Join(first.Get(key).Expect(503), first.Put(key, "lost").Expect(503)))
	}
	if got := first.Get("key").Body; !strings.Contains(got, "--join") || !strings.Contains(got, "stop the old nodes") {
		t.Errorf("got %s, want both ways out", got)
	}
	must(t, first.Get("1/stray?r=1").Expect(200, "new"))
	file := filepath.Join(t.TempDir(), "stray.backup")
	_, err := first.Exec(cluster.Binary(t), "backup", file, "-r", "1")
	must(t, err)

	first.Stop()
	first.Start("--join", members[0].Addr())
	c.Await(time.Minute, "advice that keeps the data of the members", func() error {
		if got := first.Get("-/ready").Body; !strings.Contains(got, "If its data is not needed, stop it") {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
	first.Stop()
	first.Wipe()
	first.Start("--join", members[0].Addr())
	c.AwaitMembers(time.Minute)
	_, err = first.Exec(cluster.Binary(t), "restore", file, "--db", "1", "--into", "2", "--yes")
	must(t, err)
	must(t, first.Retry("GET", "/1/key", "").Expect(200, "old"))
	must(t, first.Retry("GET", "/2/stray", "").Expect(200, "new"))
}

func TestRestoreBesideASurvivingMember(t *testing.T) {
	t.Parallel()
	c, _ := newProtectedTrio(t)
	startWithOneSeed(t, c)
	first, survivor := c.Node(0), c.Node(2)
	file := filepath.Join(t.TempDir(), "old.backup")
	_, err := c.Node(1).Exec(cluster.Binary(t), "backup", file)
	must(t, err)
	for _, n := range others(c, survivor) {
		n.Kill()
		n.Wipe()
	}
	first.Start()
	c.Await(time.Minute, "the suspension", func() error { return checkStatus(t, first, "mistaken-bootstrap", true) })
	survivor.Stop()
	awaitReady(t, first, time.Minute)
	_, err = first.Exec(cluster.Binary(t), "restore", file)
	must(t, err)

	// The restored node has started with data, so the survivor's return does not stop it.
	first.Restart()
	survivor.Start()
	c.Await(time.Minute, "the contact", func() error { return checkStatus(t, first, "two-clusters", true) })
	must(t, first.Retry("GET", "/1/key", "").Expect(200, "old"))
	must(t, first.Retry("PUT", "/new", "v").Expect(201))
}

func TestOtherClusterAtAnInheritedAddressKeepsServing(t *testing.T) {
	t.Parallel()
	c, _ := newProtectedTrio(t)
	startWithOneSeed(t, c)
	heir := c.Node(2)
	heir.Kill()
	heir.Wipe()
	heir.Name = "staging"
	heir.Start("--join", heir.Addr())
	c.Await(time.Minute, "the contact", func() error { return checkStatus(t, heir, "two-clusters", true) })
	must(t, heir.Retry("GET", "/key", "").Expect(404))
	must(t, heir.Retry("PUT", "/key", "staging").Expect(201))
	must(t, c.Node(0).Retry("GET", "/key", "").Expect(200, "old"))
}

// loseFounder starts three nodes and kills the founder before it has promoted a learner. It returns
// nil nodes if the founder was faster.
func loseFounder(t *testing.T, c *cluster.Cluster, args ...string) (founder, learner *cluster.Node) {
	for _, n := range c.Nodes() {
		n.Launch(args...)
	}
	c.Await(time.Minute, "the first learner", func() error {
		for _, n := range c.Nodes() {
			if log := n.Log(); strings.Contains(log, "bootstrapped a cluster") {
				founder = n
			} else if strings.Contains(log, "joined a cluster") {
				learner = n
			}
		}
		if founder == nil || learner == nil {
			return errors.New("no node has joined")
		}
		return nil
	})
	founder.Kill()
	c.AwaitState(time.Minute, "failed", founder, learner)
	if seen, err := learner.Members(); err != nil || seen.Known != 1 {
		return nil, nil
	}
	return founder, learner
}

func TestStatusRecoversFromTheLossOfTheFounder(t *testing.T) {
	t.Parallel()
	for range 5 { // the founder has to be killed within a second
		c, seeds := newProtectedTrio(t)
		args := []string{"--join", seeds, "--cluster-size", "3"}
		founder, learner := loseFounder(t, c, args...)
		if founder == nil {
			continue
		}
		founder.Wipe()
		founder.Start(args...)
		var advice *verdict.Step
		c.Await(time.Minute, "the advice", func() error {
			out, _ := learner.Exec(cluster.Binary(t), "status", "-o", "json") // problems set the exit code
			var status struct{ Problems []verdict.Problem }
			if json.Unmarshal([]byte(out), &status) != nil || len(status.Problems) == 0 || status.Problems[0].LastResort == nil {
				return fmt.Errorf("got the status %s", out)
			}
			advice = status.Problems[0].LastResort
			return nil
		})
		for command := range strings.SplitSeq(advice.Command, " && ") {
			_, err := learner.Exec(cluster.Binary(t), append(strings.Fields(command)[1:], "--yes")...)
			must(t, err)
		}
		c.AwaitMembers(time.Minute)
		must(t, founder.Retry("PUT", "/1/key", "v").Expect(201))
		c.Await(time.Minute, "a healthy cluster", func() error {
			out, err := founder.Exec(cluster.Binary(t), "status", "-o", "json")
			// A database becomes suspect if the nodes create it before the forced recovery has finished.
			if strings.Contains(out, string(verdict.CodeDatabaseSuspect)) {
				_, acceptErr := founder.Exec(cluster.Binary(t), "db", "accept", "0-15", "--yes")
				return errors.Join(err, acceptErr)
			}
			return err
		})
		return
	}
	t.Fatal("the cluster has always formed before the founder was killed")
}

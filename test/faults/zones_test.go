//go:build system

package faults

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
)

// topology describes the nodes of a cluster.
type topology struct {
	members                  int
	hasReplicas, hasPrevious bool
}

var otherTopologies = map[string]topology{
	"five members":     {members: 5},
	"replicas":         {members: 3, hasReplicas: true},
	"previous release": {members: 3, hasPrevious: true},
}

// start starts a cluster on a relayed network that is prepared for f.
func (c topology) start(t *testing.T, f fault) *testbed {
	f.network = cluster.Relayed
	f.replicas = c.hasReplicas
	if c.hasPrevious {
		f = withOldNode(f, buildPrevious(t))
	}
	return newTestbed(t, f, cluster.Options{Nodes: c.members})
}

func TestTransactionsAndJobsAcrossZonesOnThreeMembers(t *testing.T) {
	checkAcrossZones(t, topology{members: 3})
}

func TestTransactionsAndJobsAcrossZones(t *testing.T) {
	t.Parallel()
	for name, c := range otherTopologies {
		t.Run(name, func(t *testing.T) { checkAcrossZones(t, c) })
	}
}

// checkAcrossZones delays all links, because direct reads and the window are off on loopback.
func checkAcrossZones(t *testing.T, c topology) {
	t.Parallel()
	// The first fault makes all nodes measure the delayed links.
	names := []string{"power cut of all", "frozen node", "kill -9 of one", "short pauses", "power cut of one"}
	s := c.start(t, faultNamed(t, names[0]))
	for _, from := range s.allBut() {
		for _, to := range s.allBut(from) {
			s.Shape(from, to, cluster.Link{Delay: 5 * time.Millisecond})
		}
	}
	checkJobs := startJobs(t, s.createDatabase(t))
	s.checkTransactions(t, names)
	directReads := regexp.MustCompile(`(?m)^snakes_atomic_direct_reads_total\S* [1-9]\d*`)
	var counts []string
	for _, e := range s.nodes {
		counts = append(counts, directReads.FindAllString(e.Request("GET", "/-/metrics", "", nil).Body, -1)...)
	}
	t.Log(counts)
	if len(counts) == 0 {
		t.Error("no node has served a direct read")
	}
	checkJobs()
}

// startJobs runs a producer and a blocking worker on each node. check stops them, and verifies that the workers have
// moved each acknowledged job exactly once.
func startJobs(t *testing.T, nodes []history.Endpoint) (check func()) {
	var acknowledged, received sync.Map
	var producers, workers sync.WaitGroup
	producing, stopProducing := context.WithCancel(t.Context())
	t.Cleanup(producers.Wait)
	t.Cleanup(workers.Wait)
	for i, e := range nodes {
		producers.Go(func() {
			for n := 0; producing.Err() == nil; n++ {
				job := fmt.Sprint(i, "-", n)
				if _, err := e.Do("LPUSH", "jobs", job); err == nil {
					acknowledged.Store(job, true)
				}
				time.Sleep(200 * time.Millisecond) // so that the workers block
			}
		})
		workers.Go(func() {
			for t.Context().Err() == nil {
				job, err := e.Do("BLMOVE", "jobs", "done", "RIGHT", "LEFT", "1")
				if err != nil || len(job) == 0 {
					time.Sleep(100 * time.Millisecond) // the node may be down
				} else if _, isRepeated := received.Swap(string(job), true); isRepeated {
					t.Errorf("two workers have received job %s", job)
				}
			}
		})
	}
	return func() {
		stopProducing()
		producers.Wait()
		cluster.Await(t, time.Minute, "each job is done once", func() error {
			done, err := nodes[0].Do("LRANGE", "done", "0", "-1")
			if err != nil {
				return err
			}
			counts := make(map[any]int)
			for job := range strings.FieldsSeq(string(done)) {
				counts[job]++
			}
			for job := range acknowledged.Range {
				if counts[job] != 1 {
					return fmt.Errorf("job %s was moved %d times", job, counts[job])
				}
			}
			if len(counts) < 10 {
				return fmt.Errorf("only %d jobs were moved", len(counts))
			}
			t.Logf("%d jobs", len(counts))
			return nil
		})
	}
}

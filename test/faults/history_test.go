//go:build e2e

package faults

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// acknowledgedWrite is a put, or a delete if value is empty.
type acknowledgedWrite struct{ key, etag, value, author string }

// historyWriters write a few keys through many nodes, each with a token of its own.
type historyWriters struct {
	t     *testing.T
	stops []func()

	mu     sync.Mutex // guards the fields below
	writes []acknowledgedWrite
	counts map[string]int // by author
}

// start creates a token through admin, and writes with it through n whether or not that node runs.
func (w *historyWriters) start(admin, n *cluster.Node) {
	var created client.CreatedToken
	response := admin.Retry("POST", "/-/tokens?name="+n.Name, "")
	cluster.Must(w.t, response.Expect(201))
	cluster.Must(w.t, json.Unmarshal([]byte(response.Body), &created))
	dice := rand.New(rand.NewPCG(cluster.Seed(), uint64(len(w.stops))))
	w.stops = append(w.stops, cluster.Repeat(40*time.Millisecond, func() {
		// The keys change over time, so that none reaches the limit of its revisions.
		key := fmt.Sprint("config/", time.Now().Unix()/10, "/", dice.IntN(3))
		write := acknowledgedWrite{key: key, value: fmt.Sprint(dice.Uint64()), author: n.Name}
		method, headers := "PUT", []string{"Authorization: Bearer " + created.Token}
		switch dice.IntN(6) {
		case 0:
			method, write.value = "DELETE", ""
		case 1:
			headers = append(headers, "If-Match: *")
		}
		if r := n.Do(method, "/"+key, write.value, headers...); r.Status/100 == 2 {
			write.etag = r.Header.Get("ETag")
			w.mu.Lock()
			defer w.mu.Unlock()
			w.writes = append(w.writes, write)
			w.counts[n.Name]++
		}
	}))
}

// awaitProgress waits until each of the nodes has acknowledged further writes.
func (w *historyWriters) awaitProgress(nodes ...*cluster.Node) {
	count := func(n *cluster.Node) int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.counts[n.Name]
	}
	var before []int
	for _, n := range nodes {
		before = append(before, count(n))
	}
	cluster.Await(w.t, 2*time.Minute, "further writes", func() error {
		for i, n := range nodes {
			if count(n) < before[i]+10 {
				return fmt.Errorf("%s has acknowledged %d", n, count(n)-before[i])
			}
		}
		return nil
	})
}

func (w *historyWriters) stop() {
	for _, stop := range w.stops {
		stop()
	}
	w.stops = nil
}

// verify finds each acknowledged write in the history that n returns.
func (w *historyWriters) verify(n *cluster.Node, comparesValues bool) {
	histories := make(map[string][]client.Revision)
	for _, write := range w.writes {
		if histories[write.key] == nil {
			histories[write.key] = readHistory(w.t, n, write.key)
		}
		isSame := func(r client.Revision) bool {
			return r.ETag == write.etag && r.Author == write.author && r.Deleted == (write.value == "")
		}
		if !slices.ContainsFunc(histories[write.key], isSame) {
			w.t.Fatalf("%s lacks %+v in %+v", n, write, histories[write.key])
		}
		if comparesValues && write.value != "" {
			value := n.Retry("GET", "/-/history/"+write.key+"?etag="+url.QueryEscape(write.etag), "")
			cluster.Must(w.t, value.Expect(200, write.value))
		}
	}
}

func TestHistoryHasEveryAcknowledgedWriteAfterFaults(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{
		Nodes: 3, Network: cluster.Namespaces, Secret: true, Password: true, Args: []string{"--cluster-size", "3"},
	})
	c.Start()
	a, b, missing := c.Node(0), c.Node(1), c.Node(2)

	t.Log("a node misses the setting, and thousands of keys that sort before it")
	missing.Kill()
	for batch := range 3 {
		var puts []byte
		for i := range 1000 {
			puts = fmt.Appendf(puts, `{"put":"--%d.%d","value":"v"}`, batch, i)
		}
		cluster.Must(t, a.Retry("POST", "/-/batch", string(puts)).Expect(200))
	}
	cluster.Must(t, a.Retry("PUT", "/-/history-prefixes?prefix=config/&revisions=1000", "").Expect(200))
	w := &historyWriters{t: t, counts: make(map[string]int)}
	t.Cleanup(w.stop)
	for _, n := range c.Nodes() {
		w.start(a, n)
	}
	missing.Start()
	w.awaitProgress(c.Nodes()...)

	t.Log("kills")
	for _, n := range []*cluster.Node{a, b} {
		n.Kill()
		w.awaitProgress(c.Running()...)
		n.Start()
		w.awaitProgress(c.Nodes()...)
	}

	t.Log("a partition, during which a secret is erased")
	cluster.Must(t, a.Retry("PUT", "/config/secret?w=all", "leaked").Expect(201))
	leaked := time.Now().UTC().Format(time.RFC3339Nano)
	c.Cut([]int{0}, []int{1, 2})
	w.awaitProgress(b, missing)
	cluster.Must(t, b.Retry("PUT", "/config/secret", "rotated").Expect(201))
	cluster.Must(t, b.Retry("DELETE", "/-/history/config/secret", "").Expect(200))
	c.Heal()
	w.awaitProgress(c.Nodes()...)
	cluster.Must(t, a.Retry("GET", "/-/history/config/secret?at="+leaked, "").Expect(409))

	t.Log("each node is replaced")
	c.AwaitMembers(2 * time.Minute)
	for _, old := range []*cluster.Node{a, b, missing} {
		old.Kill()
		survivor := c.Running()[0]
		next := c.AddNode()
		w.start(survivor, next)
		next.Start("--join", survivor.Addr())
		w.awaitProgress(c.Running()...)
		c.AwaitMembers(2 * time.Minute)
	}
	w.stop()

	for i, n := range c.Running() {
		w.verify(n, i == 0)
		cluster.Must(t, n.Retry("GET", "/-/history/config/secret?at="+leaked, "").Expect(409))
	}
	t.Logf("found %d acknowledged writes", len(w.writes))
}

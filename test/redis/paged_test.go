//go:build e2e

package redis

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
)

var streamSyntax = []string{
	"XADD <key> NOMKSTREAM|_|_ <trim>|_|_ <id>|0-*|2-*|5-* <member> <value>", "XLEN|TYPE <key>", "DEL|XLEN <key>",
	"XADD <key> 2-*|5-* <member> <longMember> <member> <longMember>", "XADD <key> 5-* <member> <longMember>",
	"XRANGE <key> -|<idBound> +|<idBound> <popCount>", "XREVRANGE <key> +|<idBound> -|<idBound> <popCount>",
	"XTRIM <key> <trim>", "XDEL <key> <id> <id>|_", "XREAD <popCount> STREAMS <key> <key> <id>|$|>|+ <id>|0",
	"XSETID <key> <id> <streamState>", "XINFO GROUPS <key>",
}

func init() {
	for i := range 60 { // a page holds only a few of them
		argumentValues["longMember"] = append(argumentValues["longMember"], strings.Repeat("abc"[i%3:][:1], 40*i))
	}
	argumentValues["id"] = strings.Fields("0 0-1 1 2 2-1 2-3 5 5-1 5-2 5-4 5-9 2-18446744073709551615 x 1- -")
	argumentValues["idBound"] = strings.Fields("- + 0 2 5 5-1 5-3 (2 (5 (5-1 (0-0 (- x")
	argumentSyntax["forwardLimit"] = []string{"LIMIT 0|1|2|9|99 1|2|9|-1|0|x"}
	argumentSyntax["trim"] = []string{"MAXLEN =|_ <count>|9|9", "MINID =|_ <id>", "MAXLEN 1 MINID|LIMIT 1"}
	argumentSyntax["streamState"] = []string{"_", "ENTRIESADDED <count>", "MAXDELETEDID <id>"}
}

// onLongMembers adapts templates to paged collections. It omits the commands whose order is unspecified for
// large ones. It also omits the score -0 and negative offsets, which Valkey treats differently in large ones.
func onLongMembers(fill string, syntax ...[]string) (templates []string) {
	name, members, _ := strings.Cut(fill, " ")
	fill = name + " <key>" + strings.Repeat(" "+members, 20)
	replacer := strings.NewReplacer("<member>", "<longMember>", "<score>", "1|2|3|1.5|-inf", "HGETALL|HKEYS|HVALS|", "",
		"<limit>", "<forwardLimit>")
	for _, template := range append(slices.Concat(syntax...), fill, fill, "COPY <key> <key> REPLACE", "RENAME <key> <key>") {
		if !strings.Contains(template, "SCAN") {
			templates = append(templates, replacer.Replace(template))
		}
	}
	return templates
}

func TestDifferentialOfPagedCollections(t *testing.T) {
	t.Parallel()
	valkey := startValkey(t)
	snakes := cluster.Start(t, 1).Node(0).Addr()
	for name, syntax := range map[string][]string{
		"hashes":      onLongMembers("HSET <member> <value>", hashSyntax),
		"sets":        onLongMembers("SADD <member>", setSyntax, storeSyntax[:1], moveSyntax[:1]),
		"sorted sets": onLongMembers("ZADD <score> <member>", sortedSetSyntax, storeSyntax[3:]),
		"names":       onLongMembers("ZADD 0 <member>", lexSyntax, lexStoreSyntax),
		"lists":       onLongMembers("RPUSH <member>", listSyntax, moveSyntax[1:4]),
		"streams":     streamSyntax,
	} {
		for _, protocol := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s/RESP%d", name, protocol), func(t *testing.T) {
				g := &generator{Rand: rand.New(rand.NewPCG(cluster.Seed(), uint64(protocol))), syntax: syntax}
				p := connectPair(t, snakes, valkey, protocol, 9)
				for range 40 {
					key := g.pick(keys...)
					pipeline := append(readCollection(key)[2:], request{"XRANGE", key, "-", "+"},
						append(request{"HMGET", key}, argumentValues["longMember"]...))
					for range 10 {
						pipeline = append(pipeline, g.command())
					}
					p.compare(pipeline)
				}
			})
		}
	}
}

func expectContains(t *testing.T, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks %q: %.300s", what, part, text)
		}
	}
}

func TestPagedCollectionsOutsideRedis(t *testing.T) {
	t.Parallel()
	n := cluster.Start(t, 1).Node(0)
	c := connectTo(t, n)
	cluster.Must(t, c.SetDeadline(time.Now().Add(5*time.Minute)))
	doOrRetry(t, c, "select", "9")
	var want []string
	for i := range 600 {
		want = append(want, fmt.Sprintf(`"é\%d:%s`, i, strings.Repeat("x", 50_000)))
	}
	for batch := range slices.Chunk(want, 30) {
		doOrRetry(t, c, append([]string{"rpush", "list"}, batch...)...)
	}
	doOrRetry(t, c, "xadd", "stream", "1-1", "a", "\xff")
	doOrRetry(t, c, "xsetid", "stream", "7-7")
	const stream = `{"last_id":"7-7","max_deleted_id":"0-0","entries_added":1,"entries":[["1-1","a","base64:/w=="]]}`
	expectList := func(what, text string) {
		var got []string
		if err := json.Unmarshal([]byte(text), &got); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s has %d elements, or wrong ones: %v: %.200s", what, len(got), err, text)
		}
	}

	expectList("GET", n.Get("9/list").Body)
	cluster.Must(t, n.Get("9/stream").Expect(http.StatusOK, stream))
	if listing := n.Get("-/keys?values=1").Body; strings.Count(listing, `"key"`) != 2 || strings.Contains(listing, "paged") {
		t.Errorf("the listing must have two keys without root records: %s", listing)
	}
	batch := n.Do(http.MethodPost, "/-/batch", `[{"get":"9/list"},{"get":"9/stream"}]`)
	expectContains(t, "the batch", batch.Body, "too large for a batch", "last_id")

	expectList("the download", n.Get("-/ui/file?key=9/list").Body)
	expectContains(t, "the key list", n.Get("-/ui/keys?prefix=9/").Body, "600 elements", "1 entry")
	expectContains(t, "the table", n.Get("-/ui/value?key=9/list&offset=590").Body, "591 to 600 of 600", `\599:x`)
	expectContains(t, "the stream's table", n.Get("-/ui/value?key=9/stream").Body, "<td>1-1</td>")

	first, second, _ := strings.Cut(n.MustSnakes(t, "export"), "\n")
	var line struct{ Value string }
	cluster.Must(t, json.Unmarshal([]byte(first), &line))
	expectList("the export", line.Value)
	file := filepath.Join(t.TempDir(), "stream.json")
	cluster.Must(t, os.WriteFile(file, []byte(second), 0o600))
	doOrRetry(t, c, "del", "stream")
	n.MustSnakes(t, "import", file)
	if id := doOrRetry(t, c, "xadd", "stream", "7-*", "a", "b"); id != "7-8" {
		t.Errorf("the imported stream continues with the ID %s", id)
	}

	response, err := http.Get("http://" + n.Addr() + "/9/list")
	cluster.Must(t, err)
	defer response.Body.Close()
	doOrRetry(t, c, "lset", "list", "-1", "changed")
	if _, err := io.Copy(io.Discard, response.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a change during the transfer gave %v, want an aborted response", err)
	}
}

// churnScript adds one batch of members to a list and a sorted set, removes the oldest members, and
// replaces a copy. Every call splits, frees and abandons pages.
const churnScript = `
local batch = redis.call('incr', 'batches')
for i = 20 * batch - 20, 20 * batch - 1 do
	local member = string.rep('x', 300) .. i
	redis.call('rpush', 'list', member)
	redis.call('zadd', 'zset', i, member)
end
redis.call('lpop', 'list', 10)
redis.call('zpopmin', 'zset', 10)
redis.call('zrangestore', 'copy', 'zset', 0, 60)
return batch`

func TestKillsLoseNoMemberAndLeaveNoPage(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, 3)
	random := rand.New(rand.NewPCG(cluster.Seed(), 0))
	acknowledged := 0
	for round := range 6 {
		n := nodes.Node(round % 3)
		c := connectTo(t, n)
		doOrRetry(t, c, "select", "9")
		for range 3 {
			doOrRetry(t, c, "eval", churnScript, "0")
			acknowledged++
		}
		stop := cluster.Repeat(time.Millisecond, func() {
			if _, err := c.Do("eval", churnScript, "0"); err == nil {
				acknowledged++
			}
		})
		time.Sleep(time.Duration(random.IntN(100)) * time.Millisecond)
		n.Kill()
		stop()
		n.Start()
		nodes.AwaitMembers(time.Minute, nodes.Nodes()...)
	}

	c := connect(t, nodes.Node(0).Addr())
	replies := c.send([]request{
		{"select", "9"}, {"get", "batches"}, {"lrange", "list", "0", "-1"}, {"zrange", "zset", "0", "-1"},
	})
	batches, _ := strconv.Atoi(replies[1].Text)
	for _, r := range replies[2:] {
		if batches < acknowledged || len(r.Items) != 10*batches {
			t.Fatalf("got %d members in %d batches, of which %d were acknowledged: %s", len(r.Items), batches, acknowledged, r.Text)
		}
		for i, item := range r.Items {
			if got := strings.TrimLeft(item.Text, "x"); got != strconv.Itoa(10*batches+i) {
				t.Fatalf("member %d after %d batches is %s", i, batches, got)
			}
		}
	}
	if countPages(t, nodes.Node(1)) == 0 {
		t.Fatal("the collections have no pages")
	}
	last := connectTo(t, nodes.Node(0))
	doOrRetry(t, last, "select", "9")
	doOrRetry(t, last, "del", "list", "copy")
	doOrRetry(t, last, "pexpire", "zset", "1")
	nodes.Node(0).Kill()
	nodes.Node(0).Start()
	nodes.Await(2*time.Minute, "all pages are reclaimed", func() error {
		time.Sleep(2 * time.Second) // each check restarts the node
		if count := countPages(t, nodes.Node(1)); count > 0 {
			return fmt.Errorf("%d pages remain", count)
		}
		return nil
	})
}

// countPages restarts a node to count the pages in its data directory, which no API lists.
func countPages(t *testing.T, n *cluster.Node) (count int) {
	n.Kill()
	store, err := disk.Open(disk.Config{Dir: n.CopyData()})
	cluster.Must(t, err)
	defer store.Close()
	n.Start()
	found, err := store.Range(replication.Span{Prefix: replication.PagePrefix, Limit: 10_000})
	cluster.Must(t, err)
	for _, e := range found.Entries {
		if !e.Deleted {
			count++
		}
	}
	return count
}

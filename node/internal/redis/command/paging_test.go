package command

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/collection/pagetest"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
)

// pagedWorkloads holds command templates. M is a member, N a small number and I a position.
var pagedWorkloads = map[string]struct{ grow, dump, others string }{
	"hash": {"hset k M N M M M N M N", "hgetall k", `hdel k M M M M M, hincrby k M N, hincrbyfloat k M N, hget k M,
		hmget k M M, hgetdel k fields 2 M M, hsetnx k M M, hmset k M M, hlen k, hexists k M, hstrlen k M, hkeys k,
		hvals k, hrandfield k 9999, object encoding k`},
	"set": {"sadd k M M M M M", "smembers k", `srem k M M M M M M M M, smismember k M M, sismember k M, scard k,
		smove k k M, srem k M M M, srem k M, sintercard 2 k k, sunionstore k k, srandmember k 9999`},
	"zset": {"zadd k N M N M I M N M", "zrange k 0 -1 withscores", `zadd k gt ch N M N M, zincrby k N M, zcard k,
		zrem k M M M, zrank k M withscore, zrevrank k M, zscore k M, zmscore k M M, zpopmin k N, zpopmax k N,
		zremrangebyrank k I I, zremrangebyscore k N (N, zcount k (N N, zrevrange k I I, zmpop 1 k min,
		zrangebyscore k N I limit N N, zrevrangebyscore k I (N limit N N, zrangestore k k 1 -2, zunionstore k 1 k,
		zinter 2 k k withscores, zdiff 1 k, zrandmember k 9999`},
	"lex": {"zadd k 0 M 0 M 0 M 0 M", "zrange k 0 -1", `zlexcount k [M (M, zrangebylex k (M + limit N N,
		zrevrangebylex k [M -, zremrangebylex k [M [M, zrem k M M M, zrank k M, zlexcount k - [M`},
	"list": {"rpush k M M M M", "lrange k 0 -1", `lpush k M M M M M M, lpushx k M, rpushx k M, rpop k N, lpop k N,
		lpop k, lrem k N M, lset k I M, linsert k after M M, linsert k before M M, ltrim k N I, rpoplpush k k,
		lmove k k left right, lindex k I, lrange k I I, lpos k M rank N count N maxlen I, llen k, lmpop 1 k right`},
	"stream": {"xadd k 1-* M M", "xinfo stream k full count 0", `xdel k 1-I 1-I 1-I, xlen k, xtrim k maxlen I,
		xtrim k minid 1-I, xrange k (1-I + count N, xrevrange k 1-I 1-I, xread count N streams k 1-I,
		xadd k maxlen I 1-* M M, xsetid k 1-I`},
}

func expandTemplate(random *rand.Rand, template string) string {
	var line strings.Builder
	for _, c := range strings.TrimSpace(template) {
		switch n := random.IntN(150); {
		case c == 'M' && n%10 == 0: // larger than a page, and with a long common prefix
			fmt.Fprint(&line, strings.Repeat("m", 150), n)
		case c == 'M':
			fmt.Fprint(&line, "m", n)
		case c == 'N':
			fmt.Fprint(&line, n%12-2)
		case c == 'I':
			fmt.Fprint(&line, n-50)
		default:
			line.WriteRune(c)
		}
	}
	return line.String()
}

// comparableReply applies a command, and formats the reply without the parts that depend on paging.
func comparableReply(entry *Entry, line string) string {
	reply := applyLine(entry, line)
	name, _, _ := strings.Cut(line, " ")
	if reply.Kind == resp.Map {
		reply.Items = reply.Nested().Items
	}
	var items []string
	for _, item := range reply.Items {
		if text := resp.Append(nil, item, 3); !bytes.Contains(text, []byte("radix-tree")) {
			items = append(items, string(text))
		}
	}
	if reply.Kind == resp.Map || reply.Kind == resp.Set || name == "hkeys" || name == "hvals" || strings.Contains(name, "rand") {
		slices.Sort(items)
	}
	return fmt.Sprint(reply.Kind, reply.Integer, string(reply.Text), items, entry.Changed)
}

func storedWith(pages collection.Pages, e *Entry) *Entry {
	e = stored(e)
	e.Pages = pages
	return e
}

func TestPagedCollectionsBehaveLikeFlatOnes(t *testing.T) {
	for name, workload := range pagedWorkloads {
		others := strings.Split(workload.others, ",")
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
			pages := pagetest.New(rapid.IntRange(32, 200).Draw(t, "page size"))
			paged := &Entry{Pages: pages}
			plain := &Entry{Pages: pagetest.New(1 << 28)}
			compare := func(line string) {
				paged.Changed = false
				plain.Changed = false
				if got, want := comparableReply(paged, line), comparableReply(plain, line); got != want {
					t.Fatalf("%s: got %q, want %q", line, got, want)
				}
			}
			for step := range 100 {
				template := others[random.IntN(len(others))]
				if random.IntN(60) > step-15 {
					template = workload.grow
				}
				line := expandTemplate(random, template)
				switch random.IntN(10) {
				case 0:
					pages.Evict()
					paged = storedWith(pages, paged)
				case 1:
					before := storedWith(pages, paged)
					applyLine(paged, line)
					pages.Rollback()
					paged = before
				}
				compare(line)
				pages.Commit()
				if step%50 == 49 {
					compare(workload.dump)
					checkPages(t, pages, paged)
				}
			}
		}))
	}
}

// checkPages checks that all pages are reachable, and that the running size is correct.
func checkPages(t *rapid.T, pages *pagetest.Pages, entry *Entry) {
	entry.Encode()
	if !collection.IsPaged(entry.ContentType) {
		if len(entry.Value) > 4*pages.PageSize() {
			t.Fatalf("a value of %d bytes is not paged", len(entry.Value))
		}
		return
	}
	pages.Evict()
	pages.Reads = 0
	p, err := collection.Open(entry.Type, entry.Value, pages)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := p.Bytes(), p.Copy(pagetest.New(1<<28)).Bytes(); got != want {
		t.Fatalf("the size is %d, want %d", got, want)
	}
	if entry.Type == collection.SortedSet {
		p.Scan(0, p.Len())
	}
	if count := pages.Count(collection.TreeOf(entry.ContentType, entry.Value)); count != pages.Reads {
		t.Fatalf("%d of %d pages are reachable", pages.Reads, count)
	}
}

func pagedEntry(format string, count int) *Entry {
	entry := &Entry{Pages: pagetest.New(200), MaxValue: 1000}
	for i := range count {
		applyLine(entry, fmt.Sprintf(format, i))
	}
	return entry
}

func expectReply(t *testing.T, entry *Entry, line, wantPrefix string) {
	t.Helper()
	if got := valkeytest.Show(applyLine(entry, line)); !strings.HasPrefix(got, wantPrefix) {
		t.Errorf("%.40s: got %.200s, want %s", line, got, wantPrefix)
	}
}

func TestPoppingAPagedSetReturnsEachMemberOnce(t *testing.T) {
	entry := pagedEntry("sadd k m%d", 701)
	seen := map[string]bool{}
	for range 100 {
		for _, item := range applyLine(entry, "spop k 7").Items {
			seen[string(item.Text)] = true
		}
	}
	if len(seen) != 700 || entry.ContentType != collection.Set.ContentType() {
		t.Errorf("popped %d members and left a %s, want 700 and JSON", len(seen), entry.ContentType)
	}
}

func TestLimitsOfPagedCollections(t *testing.T) {
	entry := pagedEntry("rpush k"+strings.Repeat(" %[1]d", 1000), maxListed/1000+1)
	expectReply(t, entry, "lrange k 0 -1", "(error) TOOLARGE the command selects more than")
	expectReply(t, entry, "lpop k 999999", "(error) TOOLARGE the command selects more than")
	expectReply(t, entry, "rpush k a "+strings.Repeat("x", 1001), "(error) TOOLARGE")
	expectReply(t, entry, "rpush k "+strings.Repeat("x", 1000), "(integer) 501001")
	expectReply(t, stored(entry), "llen k", "(integer) 501001")
	if usage := applyLine(entry, "memory usage k").Integer; usage < 3*maxListed {
		t.Errorf("MEMORY USAGE is %d, which omits pages", usage)
	}
}

func TestACopyIsIndependentOfItsSource(t *testing.T) {
	for _, count := range []int{3, 500} {
		source := pagedEntry("rpush k m%d", count)
		destination := &Entry{Pages: source.Pages}
		var c copying
		c.read(source, nil, time.Now())
		c.write(destination, nil, time.Now())
		expectReply(t, destination, "lset k 0 new", "OK")
		expectReply(t, destination, "llen k", fmt.Sprint("(integer) ", count))
		expectReply(t, source, "lindex k 0", `"m0"`)
	}
}

func TestApproximateTrimmingRemovesWholePages(t *testing.T) {
	entry := pagedEntry("xadd k * n %d", 500)
	pages := entry.Pages.(*pagetest.Pages)
	pages.Commit()
	pages.Writes = 0
	for range 1000 {
		applyLine(entry, "xadd k maxlen ~ 500 * n 1")
		pages.Commit()
		if n := applyLine(entry, "xlen k").Integer; n < 500 || n > 510 {
			t.Fatalf("the stream has %d entries, want 500 to 510", n)
		}
	}
	if pages.Writes > 1500 {
		t.Errorf("1000 entries wrote %d pages", pages.Writes)
	}
	if n := applyLine(entry, "xtrim k maxlen ~ 0 limit 50").Integer; n < 40 || n > 50 {
		t.Errorf("LIMIT 50 removed %d entries", n)
	}
}

func TestABlockedReadWaitsAfterTheLastID(t *testing.T) {
	args := bytes.Fields([]byte("xread block 1500 streams k k $ 9"))
	wait := byName["xread"].WaitOf(args)
	entry := pagedEntry("xadd k 5-%d a b", 3)
	reply := wait.First(txOnOne(entry, time.Now()), args)
	retry := string(bytes.Join(wait.Resolved[4:], []byte(" ")))
	if reply.Kind != resp.NullArray || retry != "k k 5-2 9-0" || wait.Timeout != 1500*time.Millisecond {
		t.Errorf("got %s, then %q for %v", valkeytest.Show(reply), retry, wait.Timeout)
	}
	applyLine(entry, "xadd k 5-3 a b")
	if got := valkeytest.Show(wait.Retry(txOnOne(entry, time.Now()), args)); !strings.Contains(got, `"5-3"`) {
		t.Errorf("the retry got %s, want the entry 5-3", got)
	}
}

func TestIntersectionsAndDifferencesDoNotListALargeInput(t *testing.T) {
	entries := map[string]*Entry{"large": pagedEntry("sadd k m%d", 5000), "small": {}}
	applyLine(entries["small"], "sadd k m7 other")
	pages := entries["large"].Pages.(*pagetest.Pages)
	for line, want := range map[string]string{
		"sinter large small":                          `1) "m7"`,
		"sdiff small large":                           `1) "other"`,
		"zinter 2 large small weights 5 2 withscores": "1) \"m7\"\n2) \"7\"",
	} {
		pages.Evict()
		pages.Reads = 0
		if got := valkeytest.Show(transactLine(entries, line, nil)); got != want || pages.Reads > 10 {
			t.Errorf("%s: got %s after reading %d pages, want %s", line, got, pages.Reads, want)
		}
	}
}

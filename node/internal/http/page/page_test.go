package page

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// awaitPage polls the overview until it contains all of words. Polling is needed because rendering
// does not wait long for the views of other members.
func awaitPage(n *webtest.Node, words ...string) webtest.Reply {
	n.T.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		a := n.Request("GET", "/-/ui/", "")
		missing := slices.DeleteFunc(slices.Clone(words), func(word string) bool { return strings.Contains(a.Text, word) })
		if len(missing) == 0 {
			return a
		}
		if time.Now().After(deadline) {
			n.T.Errorf("the page has no %q", missing)
			return a
		}
	}
}

func TestThePageIsWholeWithoutAScript(t *testing.T) {
	node := threeMembers()
	node.events.Add("node", hclog.Warn, "member changed state", []any{"node", "node-c", "state", "failed", "id", idC})
	a := awaitPage(node.start(t),
		`<html lang="en" class="degraded">`, "<title>DEGRADED · snakes on node-a</title>", "node-c failed at",
		`<a href="http://127.0.0.1:9001/-/ui/">node-b</a>`, `<a class="act" href="/-/ui/forget?member=`+idC+`"`, `<i class="s suspect"`,
		"0.31 ms", "syncing <small>3/17</small>", "no response: failed", "snakes forget node-c --server http://127.0.0.1:9000",
		"<b>member changed state</b>", `<a class="unscripted" href="/-/ui/">Reload</a>`,
		`<a href="/-/ui/" aria-current="page">Overview</a><a href="/-/ui/keys">Keys</a><a href="/-/ui/databases">Databases</a><a href="/-/ui/clients">Clients</a><a href="/-/ui/events">Events</a>`,
	)
	for name, want := range map[string]string{
		"Content-Type": "text/html; charset=utf-8", "Content-Security-Policy": policy, "X-Content-Type-Options": "nosniff",
		"Referrer-Policy": "same-origin", "Cache-Control": "no-store",
	} {
		if got := a.Header.Get(name); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if strings.Contains(a.Text, "<style") || strings.Contains(a.Text, " style=") || regexp.MustCompile(`<script[^>]*>[^<]|\son\w+=`).MatchString(a.Text) {
		t.Error("the page has a style or script within it, which its policy forbids")
	}
	if strings.Contains(policy, "unsafe") {
		t.Errorf("the policy allows too much: %s", policy)
	}
}

func TestPagesRejectUnknownParameters(t *testing.T) {
	n := threeMembers().start(t)
	for path, known := range map[string]string{
		"": "key, name", "live": "", "databases": "", "clients": "", "events": "level", "keys": "db, prefix, after, flat",
		"new": "prefix", "file": "etag, key", "value": "etag, offset, revision, key", "delete": "etag, from, key",
		"forget": "member", "drain": "member", assets["page.css"].name: "",
	} {
		want := `Unknown parameter "x" for GET on this path.`
		if known != "" {
			want = strings.TrimSuffix(want, ".") + "; supported parameters: " + known + "."
		}
		a := n.Request("GET", "/-/ui/"+path+"?x=1", "")
		if got := a.Problem(t)["detail"]; a.StatusCode != 400 || got != want {
			t.Errorf("%q: got %d and %q, want 400 and %q", path, a.StatusCode, got, want)
		}
	}
}

// This test renders every part of the overview for a node with a long history.
func TestALargeClusterFitsOnThePage(t *testing.T) {
	node := threeMembers()
	snapshot := membership.Snapshot{Cluster: "snakes", ClusterID: "c1", Self: idA}
	for i := range 25 {
		snapshot.Members = append(snapshot.Members, membership.Member{
			ID: fmt.Sprintf("%032x", i+10), Name: fmt.Sprintf("node-%d.example.org", i), Address: fmt.Sprintf("192.0.2.%d:9000", i),
			Version: "1.0.0", State: membership.Alive, Counted: true, Live: true, Synced: true, Enrolled: true,
		})
	}
	node.cluster.snapshot = &snapshot
	page := node.page()
	now := time.Now().Unix()
	for i := range int64(200) {
		v := float32(i*7919%1000) + .125
		page.history.addSample(sample{At: now - 1000 + 5*i, Reads: v, Writes: v / 2, Failed: v / 9, ReadMedian: v, ReadP99: 2 * v, WriteMedian: v, WriteP99: 3 * v})
	}
	for range 100 {
		node.events.Add("node", hclog.Error, "something went wrong", []any{"node", "node-1.example.org", "error", strings.Repeat("because ", 20)})
	}
	a := start(t, page).Request("GET", "/-/ui/", "")
	t.Logf("25 members, 15 minutes of requests, %d events: %d bytes", maxEvents, len(a.Text))
	if len(a.Text) > 100_000 || !strings.Contains(a.Text, "<polyline") || strings.Count(a.Text, "something went wrong") != maxEvents {
		t.Errorf("got %d bytes with %d events, want all of it in 100,000", len(a.Text), strings.Count(a.Text, "something went wrong"))
	}
}

func TestNothingThatOthersSayIsMarkup(t *testing.T) {
	const evil = `"><script>alert(1)</script>'`
	node := threeMembers()
	members := node.cluster.snapshot.Members
	for i := range members {
		members[i].Name, members[i].Version, members[i].Address = evil, evil, "javascript:alert(1)//"+evil
	}
	node.events.Add("node", hclog.Warn, evil, []any{evil, evil})
	node.inspect = func(key string) (replication.Inspection, error) {
		return replication.Inspection{Key: key, Why: evil, Copies: []replication.Copy{{Name: evil, State: evil}}}, nil
	}
	node.ask = func(context.Context, string) (client.Members, error) {
		return client.Members{SelfID: idB, Members: []client.Member{{ID: idA, Name: evil, State: evil}}}, nil
	}
	n := node.start(t)
	for _, path := range []string{"/-/ui/?key=foo", "/-/ui/events", "/-/ui/forget?member=" + idC, "/-/ui/forget?member=%22%3E%3Cscript%3E", "/-/ui/?key=%22%3E%3Cscript%3E", "/-/ui/%22%3E%3Cscript%3E"} {
		a := n.Request("GET", path, "", "Accept", "text/html")
		if got := strings.Count(a.Text, "<script"); got != 1 || strings.Contains(a.Text, `href="javascript:`) {
			t.Errorf("%s: got %d scripts, want the page's own", path, got)
		}
	}
}

// A silent member does not delay the other members' rows, and has at most one request in flight.
func TestASilentMemberHoldsUpNoPage(t *testing.T) {
	node := threeMembers()
	var asked atomic.Int32
	node.ask = func(ctx context.Context, id string) (client.Members, error) {
		if id == idZoe {
			asked.Add(1)
			<-ctx.Done()
			return client.Members{}, ctx.Err()
		}
		return node.seenFrom(id), nil
	}
	page := node.page()
	n, began := start(t, page), time.Now()
	const seen, silent = `<tr><th scope="row">node-b</th><td class="c alive">`, `<tr><th scope="row">zoe</th><td class="unknown" colspan="4">no response`
	awaitPage(n, seen, silent)
	for range 5 {
		if a := n.Request("GET", "/-/ui/", ""); !strings.Contains(a.Text, seen) || !strings.Contains(a.Text, silent) {
			t.Errorf("node-b has no view, or zoe has one, or no row: %s", a.Text)
		}
	}
	if got, most := asked.Load(), 1+time.Since(began)/minViewInterval; int64(got) > int64(most) {
		t.Errorf("the silent member was asked %d times, want %d at most", got, most)
	}
	page.Close()
	if got := page.views.fetch(t.Context(), []string{idB}); got[idB].pending != nil {
		t.Error("somebody is asked after the end")
	}
}

// pageNews returns the next live update.
func pageNews(t *testing.T, r *webtest.Stream) (told liveUpdate) {
	t.Helper()
	e, ok := r.Next()
	if !ok || e.Name != "page" {
		t.Fatalf("got %q, want news for a page", e)
	}
	if err := json.Unmarshal([]byte(e.Data), &told); err != nil {
		t.Fatal(err)
	}
	return told
}

func TestAnOpenPageIsToldWhatHasChangedAtOnce(t *testing.T) {
	node := threeMembers()
	n := node.start(t)
	r := n.Open(t.Context(), "/-/ui/live", "")
	first := pageNews(t, r)
	for _, id := range []string{"verdict", "facts", "members", "matrix", "traffic", "actions", "events"} {
		if first.Parts[id] == "" {
			t.Errorf("the first news lacks %s", id)
		}
	}
	if first.Title != "DEGRADED · snakes on node-a" || first.Class != "degraded" || first.Build == "" || !strings.Contains(first.Icon, "degraded") {
		t.Errorf("got %+v", first)
	}
	node.events.Add("node", hclog.Warn, "something new")
	for matrix := first.Parts["matrix"]; ; {
		next := pageNews(t, r)
		if again, told := next.Parts["matrix"]; told && again == matrix {
			t.Errorf("told again of what is the same: %s", again)
		} else if told { // another member has answered
			matrix = again
		}
		if strings.Contains(next.Parts["events"], "something new") {
			break
		}
	}
}

// Open pages share the requests to other members. Without an open page there are no requests, which
// the leak check in start verifies.
func TestOpenPagesAreToldTheSame(t *testing.T) {
	node := threeMembers()
	var asked atomic.Int32
	node.ask = func(_ context.Context, id string) (client.Members, error) {
		if id == idB {
			asked.Add(1)
		}
		return node.seenFrom(id), nil
	}
	n := node.start(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	began := time.Now()
	var readers []*webtest.Stream
	for range 10 {
		readers = append(readers, n.Open(ctx, "/-/ui/live", ""))
	}
	for range 2 {
		for _, r := range readers {
			pageNews(t, r)
		}
	}
	if got, most := asked.Load(), int32(time.Since(began)/minViewInterval)+1; got == 0 || got > most {
		t.Errorf("with 10 open pages a member was asked %d times in %v, want 1 to %d", got, time.Since(began), most)
	}
}

func TestALookUpIsOnThePage(t *testing.T) {
	node := threeMembers()
	node.inspect = func(key string) (replication.Inspection, error) {
		if key != "foo" {
			return replication.Inspection{Key: key}, nil
		}
		return replication.Inspection{Key: key, Winner: someVersion(2), Why: "1 of 2 members hold it", Copies: []replication.Copy{
			{ID: idB, Name: "node-b", State: replication.CopyUnreachable, Err: errors.New("open /data/secret")},
			{ID: idA, Name: "node-a", State: replication.CopyPresent, Version: someVersion(2), Size: 12345, Checksum: 0x364b3fb7},
		}}, nil
	}
	n := node.start(t)
	a := n.Request("GET", "/-/ui/?key=foo", "")
	for _, want := range []string{"1 of 2 members hold it.", "12,345", "364b3fb7", someVersion(2).String() + " <b>wins</b>", "snakes inspect foo --server http://127.0.0.1:9000"} {
		if !strings.Contains(a.Text, want) {
			t.Errorf("the look-up has no %q", want)
		}
	}
	if strings.Contains(a.Text, "/data/secret") || strings.Index(a.Text, ">node-a</th><td role") > strings.Index(a.Text, ">node-b</th><td role") {
		t.Error("the look-up shows a path, or is in no order")
	}
	if a := n.Request("GET", "/-/ui/?key=a//b", ""); a.StatusCode != 200 || !strings.Contains(a.Text, `class="error">A key must not have an empty`) {
		t.Errorf("of a bad key: got %d, want a page that says so", a.StatusCode)
	}
}

func TestTheFilesOfThePageStayWhatTheyAre(t *testing.T) {
	node := threeMembers()
	n := node.start(t)
	page := n.Request("GET", "/-/ui/", "")
	found := regexp.MustCompile(`(?:href|src)="(/-/ui/[a-z-]+-[0-9a-f]{12}\.(?:css|js|svg))"`).FindAllStringSubmatch(page.Text, -1)
	if len(found) != 3 {
		t.Fatalf("got files %q, want an icon, a style and a script", found)
	}
	for _, m := range found {
		a := n.Request("GET", m[1], "")
		if a.StatusCode != 200 || len(a.Text) < 100 || !strings.Contains(a.Header.Get("Cache-Control"), "immutable") || strings.HasPrefix(a.Header.Get("Content-Type"), "text/plain") {
			t.Errorf("%s: got %d, %d bytes, %v", m[1], a.StatusCode, len(a.Text), a.Header)
		}
	}
	if a := n.Request("GET", "/-/ui/page.css", ""); a.StatusCode != 404 || a.Code(t) != "not-found" {
		t.Errorf("a file that is not there: got %d", a.StatusCode)
	}
}

func TestPagesTakeWhatTheyAreFor(t *testing.T) {
	n := threeMembers().start(t)
	for path, want := range map[string]string{"/-/ui": "GET, HEAD", "/-/ui/": "GET, HEAD", "/-/ui/live": "GET, HEAD", "/-/ui/forget": "GET, HEAD, POST"} {
		if a := n.Request("PATCH", path, ""); a.StatusCode != 405 || a.Header.Get("Allow") != want {
			t.Errorf("PATCH %s: got %d and Allow %q, want 405 and %q", path, a.StatusCode, a.Header.Get("Allow"), want)
		}
	}
}

func TestForgettingIsAskedForFirst(t *testing.T) {
	node := threeMembers()
	var forgotten []string
	var fails error
	node.cluster.forget = func(nameOrID string, force bool) error {
		forgotten = append(forgotten, fmt.Sprint(nameOrID, " ", force))
		return fails
	}
	n := node.start(t)
	form := []string{"Content-Type", "application/x-www-form-urlencoded", "Accept", "text/html"}
	question := n.Request("GET", "/-/ui/forget?member="+idC, "")
	for _, want := range []string{"Forget node-c?", "2 members instead of 3", `<form method="post" action="/-/ui/forget">`, `name="member" value="` + idC + `"`, "snakes forget node-c --server"} {
		if !strings.Contains(question.Text, want) {
			t.Errorf("the question has no %q: %s", want, question.Text)
		}
	}
	if strings.Contains(question.Text, "force") {
		t.Error("the question offers force while there is a majority")
	}
	for id, want := range map[string]string{idB: "Only a member that has failed or was stopped", "nobody": "Member not found"} {
		if a := n.Request("GET", "/-/ui/forget?member="+id, ""); !strings.Contains(a.Text, want) || strings.Contains(a.Text, "<form") {
			t.Errorf("about %s: got %s, want %q and no form", id, a.Text, want)
		}
	}
	if forgotten != nil {
		t.Fatalf("forgotten by a question: %q", forgotten)
	}
	if a := n.Request("POST", "/-/ui/forget", "member="+idC, form...); a.StatusCode != 200 || !strings.Contains(a.Text, "node-c was forgotten. The cluster now has") {
		t.Errorf("forget: got %d %s", a.StatusCode, a.Text)
	}
	fails = membership.ErrMinority
	if a := n.Request("POST", "/-/ui/forget", "force=1&member="+idC, form...); a.StatusCode != 409 || !strings.Contains(a.Text, "<h2>No majority of members</h2>") {
		t.Errorf("forget that fails: got %d %s", a.StatusCode, a.Text)
	}
	for _, body := range []string{"member=nobody", "", "member=%zz"} {
		if a := n.Request("POST", "/-/ui/forget", body, form...); a.StatusCode < 400 || a.StatusCode >= 500 {
			t.Errorf("forget by %q: got %d", body, a.StatusCode)
		}
	}
	if want := []string{idC + " false", idC + " true"}; !slices.Equal(forgotten, want) {
		t.Errorf("forgotten: %q, want %q", forgotten, want)
	}
	node.cluster.snapshot.Members[2].Live = false
	if a := n.Request("GET", "/-/ui/forget?member="+idC, ""); !strings.Contains(a.Text, `name="force" value="1"`) || !strings.Contains(a.Text, "snakes forget node-c --force") {
		t.Errorf("without a majority: no force in %s", a.Text)
	}
}

// Operations are rejected if they come from another site or another machine.
func TestOnlyThePageItselfMayDoThings(t *testing.T) {
	node := threeMembers()
	*node.operations = operations{leave: func() error { t.Error("it leaves"); return nil }}
	n := node.start(t)
	for _, headers := range [][]string{
		{"Sec-Fetch-Site", "cross-site"},
		{"Origin", "http://evil.example"},
		{"X-Forwarded-For", "192.0.2.1"},
	} {
		if a := n.Request("POST", "/-/ui/leave", "x=1", append(headers, "Accept", "text/html")...); a.StatusCode != 403 || !strings.Contains(a.Text, "<h2>Forbidden</h2>") {
			t.Errorf("%q: got %d, want 403 on a page", headers, a.StatusCode)
		}
	}
	if a := n.Request("GET", "/-/ui/leave", "", "X-Forwarded-For", "192.0.2.1"); strings.Contains(a.Text, "<form") || !strings.Contains(a.Text, "only be changed from the node&#39;s own machine") {
		t.Errorf("from another machine the question has a button: %s", a.Text)
	}
	if a := n.Request("GET", "/-/ui/leave", ""); !strings.Contains(a.Text, "<form") {
		t.Errorf("from this machine the question has no button: %s", a.Text)
	}
}

func TestADrainedNodeOffersToCallThatOff(t *testing.T) {
	node := threeMembers()
	var drained atomic.Bool // the page's view is made in the background
	*node.operations = operations{drain: func() error { drained.Store(true); return nil }, undrain: func() error { drained.Store(false); return nil }}
	node.Status.Drained = drained.Load
	n := node.start(t)
	for _, row := range []struct {
		path, button string
		drained      bool
	}{{"drain", "Drain node-a", true}, {"undrain", "Undrain node-a", false}} {
		if a := n.Request("GET", "/-/ui/", ""); !strings.Contains(a.Text, `<a class="act" href="/-/ui/`+row.path+`?member=`+idA+`">`) || !strings.Contains(a.Text, ">snakes "+row.path+" --server http://127.0.0.1:9000<") {
			t.Errorf("the page does not offer to %s", row.path)
		}
		if a := n.Request("GET", "/-/ui/"+row.path, ""); !strings.Contains(a.Text, "<button>"+row.button+"</button>") || drained.Load() == row.drained {
			t.Errorf("the question: got %s, drained %v", a.Text, drained.Load())
		}
		if a := n.Request("POST", "/-/ui/"+row.path, "x=1"); a.StatusCode != 200 || drained.Load() != row.drained {
			t.Errorf("%s: got %d, drained %v", row.path, a.StatusCode, drained.Load())
		}
	}
}

// Links to other members use https if those members require TLS.
func TestThePageLeadsToOthersAsTheyAreAsked(t *testing.T) {
	node := threeMembers()
	node.ask = func(_ context.Context, id string) (client.Members, error) {
		seen := node.seenFrom(id)
		seen.TLS = id == idB
		return seen, nil
	}
	awaitPage(node.start(t), `<a href="https://127.0.0.1:9001/-/ui/">node-b</a>`, `<a href="http://127.0.0.1:9003/-/ui/">zoe</a>`, "snakes leave --server http://127.0.0.1:9000")
	node.TLS = true
	if got, want := node.page().command("leave"), "snakes leave --server https://127.0.0.1:9000 --cacert ca.pem"; got != want {
		t.Errorf("the command for a node with a certificate is %q, want %q", got, want)
	}
}

func TestABrowserShowsATokenAsAPassword(t *testing.T) {
	set, err := token.Parse([]byte("read the-token-that-reads\nadmin the-token-for-admins\n"))
	if err != nil {
		t.Fatal(err)
	}
	node := threeMembers()
	node.LookupToken = set.Lookup
	var left int
	*node.operations = operations{leave: func() error { left++; return nil }}
	n := node.start(t)
	as := func(method, path, token string) webtest.Reply {
		return n.Request(method, path, "x=1", password(token)...)
	}
	if a := n.Request("GET", assetPath("page.css"), ""); a.StatusCode != 200 {
		t.Errorf("the stylesheet without a token: got %d, want 200", a.StatusCode)
	}
	for _, path := range []string{"/-/ui/", "/-/ui/live", "/-/ui/leave", "/-/ui/keys"} {
		a := n.Request("GET", path, "", "Accept", "text/html")
		if a.StatusCode != 401 || !strings.HasPrefix(a.Header.Get("WWW-Authenticate"), "Basic realm=") || !strings.Contains(a.Text, "<h2>Unauthorized</h2>") {
			t.Errorf("%s without a token: got %d, %v", path, a.StatusCode, a.Header)
		}
		a = as("GET", path, "no-token-of-this-node")
		prompts := strings.Contains(strings.Join(a.Header.Values("WWW-Authenticate"), ","), "Basic realm=")
		if a.StatusCode != 401 || prompts == (path == "/-/ui/live") { // the browser must not prompt in the background
			t.Errorf("%s with another token: got %d", path, a.StatusCode)
		}
	}
	if a := as("GET", "/-/ui/", "the-token-that-reads"); a.StatusCode != 200 || !strings.Contains(a.Text, "--token-file FILE") || strings.Contains(a.Text, `href="/-/metrics"`) {
		t.Errorf("the page for who may read: got %d", a.StatusCode)
	}
	if a := as("GET", "/-/ui/leave", "the-token-that-reads"); strings.Contains(a.Text, "<form") || !strings.Contains(a.Text, "with an admin token") {
		t.Errorf("who may read is offered to act: %s", a.Text)
	}
	if a := as("POST", "/-/ui/leave", "the-token-that-reads"); a.StatusCode != 403 || left != 0 {
		t.Errorf("who may read acts: got %d", a.StatusCode)
	}
	if a := as("POST", "/-/ui/leave", "the-token-for-admins"); a.StatusCode != 200 || left != 1 {
		t.Errorf("who may act: got %d", a.StatusCode)
	}
	browser := append(password("the-token-for-admins"), "User-Agent", "Mozilla/5.0")
	if a := n.Request("GET", "/foo", "", browser...); a.StatusCode != 401 {
		t.Errorf("a password for a key: got %d, want 401: browsers send it by themselves", a.StatusCode)
	}
}

func TestWhatIsPlottedIsWhatWasAnswered(t *testing.T) {
	node := threeMembers()
	page, requests := node.page(), metrics.New("").NewHTTP([]string{web.KeyPath})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	tick := make(chan time.Time)
	go func() { page.sampleRequests(ctx, requests, tick); close(done) }()
	at := time.Now()
	tick <- at
	for len(page.history.allSamples()) == 0 {
		time.Sleep(time.Millisecond)
	}
	for range 10 {
		requests.Observe("GET", web.KeyPath, 200, 800*time.Microsecond)
	}
	requests.Observe("PUT", web.KeyPath, 503, 20*time.Millisecond)
	tick <- at.Add(sampleInterval)
	tick <- at.Add(2 * sampleInterval) // the one before is in
	cancel()
	<-done
	got := page.history.allSamples()[1]
	if got.Reads != 2 || got.Writes != .2 || got.Failed != .2 || got.At != at.Add(sampleInterval).Unix() ||
		got.ReadP99 < .5 || got.ReadP99 > 1 || got.WriteMedian < 10 || got.WriteMedian > 25 {
		t.Errorf("got %+v, want 2 reads of 0.5 to 1 ms and 0.2 writes, failed, of 10 to 25 ms", got)
	}
}

package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/joincheck"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestConcurrentTokenChangesApplyToAllNodes(t *testing.T) {
	t.Parallel()
	nodes, _ := runThreeWithTokens(t, nodetest.OnlyAdmin)
	digests := nodes[0].credentials.TokenDigests()
	created := make([]client.CreatedToken, len(nodes))
	var creating sync.WaitGroup
	for i, n := range nodes {
		c := n.AdminClient(t)
		creating.Go(func() {
			var err error
			// Contention can leave the outcome of a conditional write unknown.
			for err = client.ErrQuorum; errors.Is(err, client.ErrQuorum); {
				created[i], err = c.CreateToken(t.Context(), "shop", client.TokenOptions{})
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	creating.Wait()
	if got := nodes[0].credentials.TokenDigests(); !slices.Equal(got, digests) {
		t.Errorf("stored tokens changed the digests from %q to %q", digests, got)
	}
	nodes[2].reload(t, nodetest.SharedTokens)
	nodes[0].WantStatus(t, nodetest.AdminToken, "DELETE /-/tokens?name=shop", 409)
	for i, one := range created {
		for _, n := range nodes {
			n.WantStatus(t, one.Token, "GET /k?r=1", 404)
		}
		revoked, err := nodes[i].AdminClient(t).RevokeToken(t.Context(), "", one.ID)
		if err != nil || !slices.Equal(revoked.InFiles, []string{"n2"}) {
			t.Errorf("got %+v, %v, want the node whose file has that name", revoked, err)
		}
		for _, n := range nodes {
			n.WantStatus(t, one.Token, "GET /k?r=1", 401)
			n.DialRedis(t).Want("auth "+one.Token, "-WRONGPASS...")
		}
	}
}

func TestClientsSeeNeitherTheTokenRecordNorAToken(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.OnlyAdmin)
	shop := n.CreateToken(t, "shop", "")
	key := tokenstore.Key(n.membership.Snapshot().ClusterID)
	before, err := n.store.Get(key)
	cluster.Must(t, err)
	var responses strings.Builder
	replacer := strings.NewReplacer("$PATH", key, "$KEY", url.QueryEscape(key), "$NAME", url.QueryEscape(key), "$RAW", key)
	for route, examples := range routeExamples {
		method, _, _ := strings.Cut(route, " ")
		for _, example := range examples {
			for _, prefix := range []string{"", "-", "-/config/"} {
				target, body, _ := strings.Cut(strings.ReplaceAll(replacer.Replace(example), "$PREFIX", prefix), " ")
				responses.WriteString(n.AskAs(t, nodetest.AdminToken, method, target, body))
			}
		}
	}
	c := n.DialAs(t, nodetest.AdminToken)
	c.Want("flushall", "+OK", "exists "+key, ":0", "dbsize", ":0", "set "+key+" v", "+OK", "del "+key, ":1")
	if after, _ := n.store.Get(key); after.Version != before.Version || strings.Contains(responses.String(), string(before.Value[12:50])) {
		t.Error("a request has changed or revealed the record")
	}
	n.WantStatus(t, shop.Token, "PUT /k v", 201)
	for _, path := range []string{"backup", "tokens", "events?follow=0", "metrics", "members"} {
		if strings.Contains(n.WantStatus(t, nodetest.AdminToken, "GET /-/"+path, 200), shop.Token[len(token.StoredPrefix):]) {
			t.Errorf("/-/%s reveals the token", path)
		}
	}
}

func TestOnlyLocalRequestsRunWithoutAConfirmation(t *testing.T) {
	t.Parallel()
	nodes, _ := runThreeWithTokens(t, nodetest.OnlyAdmin)
	n := nodes[0]
	_, err := n.databases.Catalogue.Create(t.Context(), 1, head.Settings{})
	cluster.Must(t, err)
	shop := n.CreateToken(t, "shop", "").Token
	n.WantStatus(t, nodetest.AdminToken, "PUT /1/local?w=all v", 201)
	nodes[1].Stop(t)()
	nodes[2].Stop(t)()
	const unconfirmed = "cannot confirm the token"
	for _, request := range []string{
		"GET /k", "PUT /k v", "GET /k?r=2", "POST /k?add=1&w=1", "PUT /k?w=1&ttl=keep v", "PUT /1/k?w=1 v", "GET /-/keys",
		`POST /-/batch [{"get":"k"}]`, "GET /-/subscribe?channel=a", "GET /-/backup", "GET /-/ui/keys",
	} {
		if got := n.WantStatus(t, shop, request, 503); !strings.Contains(got, unconfirmed) {
			t.Errorf("%s has passed the check of its token: %.300s", request, got)
		}
	}
	n.WantStatus(t, shop, "PUT /k?w=1 v", 201)
	for _, request := range []string{"GET /k?r=1", `POST /-/batch [{"get":"k","r":1}]`, "GET /-/metrics", "GET /-/backup?r=1"} {
		n.WantStatus(t, shop, request, 200)
	}
	n.WantStatus(t, "a-wrong-token", "GET /k?r=1", 503)
	n.WantStatus(t, "a-wrong-token", "GET /-/healthy", 200)
	n.WantStatus(t, nodetest.AdminToken, "GET /-/members", 200)

	for _, lines := range []string{
		"get k", "set k v", "scan 0", "watch k", "multi; get k; exec", "eval return(1) 0", "publish a b", "pubsub channels",
		"config set notify-keyspace-events KA", "readonly; set k v", "readonly; select 1; mget k l", "auth a-wrong-token",
		"readonly; select 1; dbsize", "readonly; select 1; multi; get k; exec", "readonly; select 1; eval_ro return(1) 0",
	} {
		c := n.DialAs(t, shop)
		var got string
		for line := range strings.SplitSeq(lines, ";") {
			got = c.Do(strings.Fields(line)...)
		}
		if !strings.HasPrefix(got, "-TRYAGAIN") || !strings.Contains(got, unconfirmed) {
			t.Errorf("%s: got %s, want a retryable error about the token", lines, got)
		}
	}
	n.DialAs(t, shop).Want("readonly", "+OK", "select 1", "+OK", "get local", "v", "exists k", ":0")
	newer, _ := token.GenerateStored()
	for _, line := range []string{"blpop k 0", "subscribe a", "auth " + newer} {
		c := n.DialAs(t, shop)
		fmt.Fprintf(c, "%s\r\n", line)
		if got, err := io.ReadAll(c); len(got) > 0 || err != nil {
			t.Errorf("%s: got %q, %v, want a disconnect without a reply", line, got, err)
		}
	}
}

func TestStartingNodeDoesNotCallAStoredTokenInvalid(t *testing.T) {
	t.Parallel()
	n := newNode(Config{Password: nodetest.AdminToken})
	cluster.Must(t, n.credentials.Load(n.logger))
	rejection := func() error { return replication.ErrClosed }
	stored, _ := token.GenerateStored()
	for text, want := range map[string]int{stored: 503, nodetest.ShopToken: 401} {
		r := httptest.NewRequest("GET", "http://localhost/k", nil)
		r.Header.Set("Authorization", "Bearer "+text)
		w := httptest.NewRecorder()
		n.newOutsideHandler("started", rejection, rejection).ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("got %d, want %d", w.Code, want)
		}
	}
}

func TestSingleNodeWithStoredTokensStaysOutOfAMerge(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.OnlyAdmin)
	n.CreateToken(t, "shop", "")
	if err := n.checkMerge(t.Context(), "", ""); !strings.Contains(fmt.Sprint(err), "stored tokens") {
		t.Errorf("got %v, want that the merge is rejected", err)
	}
	n.RevokeToken(t, "shop")
	cluster.Must(t, n.checkMerge(t.Context(), "", ""))
	n.CreateToken(t, "late", "")
	n.restart.isServed = true
	n.restart.rollbacks <- membership.ErrOtherHistory // stops the node with this cause
	err := <-n.Done
	n.Done <- nil
	if !errors.Is(err, joincheck.ErrMergeCancelled) {
		t.Errorf("got %v, want a cancelled merge", err)
	}
}

// BenchmarkTokenKinds compares the two kinds of token on the fastest requests that confirm one.
func BenchmarkTokenKinds(b *testing.B) {
	n := runShared(b, nodetest.SharedTokens)
	n.put(b, "1/k", "v")
	for kind, text := range map[string]string{"file": nodetest.ShopToken, "stored": n.CreateToken(b, "app", "db=1").Token} {
		b.Run("HTTP/"+kind, func(b *testing.B) {
			for b.Loop() {
				n.WantStatus(b, text, "GET /1/k", 200)
			}
		})
		b.Run("RedisPipeline/"+kind, func(b *testing.B) {
			c := n.DialAs(b, text)
			commands := bytes.Repeat([]byte("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"), 100)
			want := bytes.Repeat([]byte("$1\r\nv\r\n"), 100)
			got := make([]byte, len(want))
			for b.Loop() {
				_, _ = c.Write(commands) // the read reports an error
				if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
					b.Fatalf("got %q, %v", got, err)
				}
			}
		})
	}
}

func TestOverviewShowsAReachedSizeLimit(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.OnlyAdmin)
	shop := n.CreateToken(t, "shop", "db=1").Token
	other := n.CreateToken(t, "other", "db=2").Token
	n.WantStatus(t, shop, "PUT /1/k "+strings.Repeat("v", 20_000), 201)
	for _, query := range []string{"name=shop", "name=shop&max-size=", "name=shop&max-size=0", "max-size=1GiB"} {
		n.WantStatus(t, nodetest.AdminToken, "PUT /-/tokens?"+query, 400)
	}
	n.WantStatus(t, shop, "PUT /-/tokens?name=shop&max-size=none", 403)
	n.WantStatus(t, nodetest.AdminToken, "PUT /-/tokens?name=shop&max-size=8KiB", 409)
	n.WantStatus(t, nodetest.AdminToken, "PUT /-/tokens?name=shop&max-size=8KiB&force=1", 200)
	for text, want := range map[string]bool{nodetest.AdminToken: true, shop: true, other: false} {
		response := n.Request(t, text, "GET", api.PagePath, "")
		page, err := io.ReadAll(response.Body)
		cluster.Must(t, errors.Join(err, response.Body.Close()))
		if got := strings.Contains(string(page), "shop cannot add data"); got != want {
			t.Errorf("the overview for %s shows the limit: %t, want %t", n.credentials.Tokens.Load().Lookup(text).Label(), got, want)
		}
	}
}

func TestTokenUsageDistinguishesTwoTokensOfAnApplication(t *testing.T) {
	t.Parallel()
	const newToken = "new-token-of-the-shop"
	n := runShared(t, nodetest.SharedTokens)
	old := n.DialAs(t, nodetest.ShopToken)
	watch := n.Request(t, nodetest.ShopToken, "GET", "/-/watch", "")
	defer watch.Body.Close()
	digests := n.MembersAs(t, nodetest.MonitorToken).TokenDigests

	n.reload(t, nodetest.SharedTokens+"write "+newToken+" name=shop db=1\n")
	m := n.MembersAs(t, nodetest.MonitorToken)
	if len(digests) != 1 || slices.Equal(m.TokenDigests, digests) || digests[0] == n.credentials.Tokens.Load().Digest(nil) {
		t.Errorf("got the digests %q before the reload and %q after it", digests, m.TokenDigests)
	}
	if got := m.Tokens[1]; got.Connections != 2 || got.LastUsed.IsZero() || got.IsCaller {
		t.Errorf("old token: got %+v, want the Redis connection and the watch", got)
	}
	if got := m.Tokens[4]; got.Connections != 0 || !got.LastUsed.IsZero() || got.Line != 5 {
		t.Errorf("new token: got %+v, want no use", got)
	}

	old.Want("auth "+newToken, "+OK")
	if got := n.MembersAs(t, nodetest.MonitorToken).Tokens; got[1].Connections != 1 || got[4].Connections != 1 {
		t.Errorf("after the Redis client has switched: got %+v", got)
	}
	old.Close()
	watch.Body.Close()
	isConnected := func(u client.TokenUsage) bool { return u.Connections != 0 }
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		got := n.MembersAs(t, nodetest.MonitorToken).Tokens
		if !slices.ContainsFunc(got, isConnected) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("after the clients have disconnected: got %+v", got)
		}
	}
}

func TestScopedTokenSeesOnlyItsOwnQuota(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens+"write "+nodetest.CacheToken+" name=cache db=2 max-size=4kB\n")
	n.put(t, "2/page", "x")
	want := []client.Quota{{Name: "cache", MaxSize: "4kB", MaxBytes: 4000, Bytes: 4096}}
	for _, text := range []string{nodetest.MonitorToken, nodetest.CacheToken} {
		if got := n.MembersAs(t, text).QuotasReached; !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
	if got := n.MembersAs(t, nodetest.ShopToken); got.QuotasReached != nil || got.Tokens != nil {
		t.Errorf("another application sees %+v and %+v", got.QuotasReached, got.Tokens)
	}
}

func TestBusiestKeysOfBothProtocolsAreShownWithinTheScope(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens)
	n.quotas.HotKeys.SamplesAll = true
	n.put(t, "1/cart", "x")
	shop := n.DialAs(t, nodetest.ShopToken)
	shop.Want("readonly", "+OK") // reads from the cache
	const reads = 10
	n.AskAs(t, nodetest.WebToken, "POST", "/-/batch", strings.Repeat(`{"get":"config/web/theme"}`, reads))
	for range reads {
		shop.Want("get cart", "x")
	}
	if hot := n.http.api.HotKeys(10); len(hot) != 2 || hot[0].Reads == 0 || hot[1].Reads != hot[0].Reads {
		t.Fatalf("got %+v, want two keys with equally many reads", hot)
	}
	for _, path := range []string{"/-/hot-keys", "/-/ui/clients"} {
		for text, want := range map[string][2]bool{
			nodetest.AdminToken: {true, true}, nodetest.ShopToken: {true, false}, nodetest.WebToken: {false, true}, nodetest.MonitorToken: {false, false},
		} {
			page := n.AskAs(t, text, "GET", path, "")
			got := [2]bool{strings.Contains(page, "1/cart"), strings.Contains(page, "config/web/theme")}
			if got != want {
				t.Errorf("%s as %s shows the two keys: got %v, want %v", path, text, got, want)
			}
		}
	}
}

package node

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/joincheck"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
)

const onlyAdmin = "admin " + adminToken + "\n"

func (n *sharedNode) adminClient(t testing.TB) *client.Client {
	c, err := client.New(client.Config{Servers: []string{n.Address()}, Token: adminToken})
	cluster.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

// createToken creates a write token. attributes has the form of a token file.
func (n *sharedNode) createToken(t testing.TB, name, attributes string) client.CreatedToken {
	t.Helper()
	options := client.TokenOptions{Attributes: make(map[string]string)}
	for word := range strings.FieldsSeq(attributes) {
		attribute, value, _ := strings.Cut(word, "=")
		options.Attributes[attribute] = value
	}
	created, err := n.adminClient(t).CreateToken(t.Context(), name, options)
	cluster.Must(t, err)
	return created
}

func (n *sharedNode) revokeToken(t testing.TB, name string) client.RevokedToken {
	t.Helper()
	revoked, err := n.adminClient(t).RevokeToken(t.Context(), name, "")
	cluster.Must(t, err)
	return revoked
}

// wantStatus sends a request of the form "METHOD TARGET [BODY]", and returns the response.
func (n *sharedNode) wantStatus(t testing.TB, text, request string, status int) string {
	t.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	got := n.askAs(t, text, words[0], words[1], words[2])
	if !strings.HasPrefix(got, fmt.Sprint(status)) {
		t.Errorf("%s at %s: got %.300s, want %d", request, n.Name(), got, status)
	}
	return got
}

func (n *sharedNode) backUp(t testing.TB) []byte {
	return []byte(strings.TrimPrefix(n.wantStatus(t, adminToken, "GET /-/backup", 200), "200 "))
}

func TestConcurrentTokenChangesApplyToAllNodes(t *testing.T) {
	t.Parallel()
	nodes, _ := runThreeWithTokens(t, onlyAdmin)
	digests := nodes[0].credentials.TokenDigests()
	created := make([]client.CreatedToken, len(nodes))
	var creating sync.WaitGroup
	for i, n := range nodes {
		c := n.adminClient(t)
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
	nodes[2].reload(t, sharedTokens)
	nodes[0].wantStatus(t, adminToken, "DELETE /-/tokens?name=shop", 409)
	for i, one := range created {
		for _, n := range nodes {
			n.wantStatus(t, one.Token, "GET /k?r=1", 404)
		}
		revoked, err := nodes[i].adminClient(t).RevokeToken(t.Context(), "", one.ID)
		if err != nil || !slices.Equal(revoked.InFiles, []string{"n2"}) {
			t.Errorf("got %+v, %v, want the node whose file has that name", revoked, err)
		}
		for _, n := range nodes {
			n.wantStatus(t, one.Token, "GET /k?r=1", 401)
			n.dialRedis(t).want("auth "+one.Token, "-WRONGPASS...")
		}
	}
}

func TestInvalidTokenRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	n := runShared(t, onlyAdmin)
	shop := n.createToken(t, "shop", "")
	for _, request := range []string{
		"POST /-/tokens", "POST /-/tokens?name=a&role=admin", "POST /-/tokens?name=a&role=", "POST /-/tokens?name=a&db=",
		"POST /-/tokens?name=a&prefix=", "POST /-/tokens?name=a&prefix=-/", "POST /-/tokens?name=a%0Ab",
		"POST /-/tokens?name=a&database=1", "POST /-/tokens?name=a&db=1&db=2", "POST /-/tokens?name=a db=1",
		"POST /-/tokens?name=" + shop.Token,
		"DELETE /-/tokens", "DELETE /-/tokens?name=", "DELETE /-/tokens?name=shop&id=",
	} {
		n.wantStatus(t, adminToken, request, 400)
	}
	n.wantStatus(t, adminToken, "DELETE /-/tokens?name=other&id="+shop.ID, 404)
	n.wantStatus(t, shop.Token, "POST /-/tokens?name=a", 403)
	if got, err := n.adminClient(t).Tokens(t.Context()); len(got) != 1 {
		t.Errorf("got %+v, %v, want one token", got, err)
	}
}

func TestRevocationClosesIdleListeners(t *testing.T) {
	t.Parallel()
	n := runShared(t, onlyAdmin+"write "+shopToken)
	for text, revoke := range map[string]func(){
		shopToken:                          func() { n.reload(t, onlyAdmin) },
		n.createToken(t, "shop", "").Token: func() { n.revokeToken(t, "shop") },
	} {
		listeners := make(map[string]io.ReadCloser)
		for _, line := range []string{"subscribe news", "psubscribe n*", "subscribe +switch-master", "monitor"} {
			c := n.dialAs(t, text)
			if got := c.do(strings.Fields(line)...); strings.HasPrefix(got, "-") {
				t.Fatalf("%s: %s", line, got)
			}
			listeners[line] = c
		}
		for _, target := range []string{"/-/watch", "/-/subscribe?channel=news", "/-/events"} {
			listeners[target] = n.request(t, text, "GET", target, "").Body
		}
		ordinary := n.dialAs(t, text)
		revoke()
		for name, listener := range listeners {
			if _, err := io.Copy(io.Discard, listener); err != nil {
				t.Errorf("%s: got %v, want a closed connection", name, err)
			}
			listener.Close()
		}
		ordinary.want("get k", "-NOAUTH...")
	}
}

func TestAttributesOfStoredTokensApplyOnANodeWithAPassword(t *testing.T) {
	t.Parallel()
	for _, databases := range [][]string{nil, {"1-2"}} {
		n := &sharedNode{running: run(t, Config{Password: adminToken, AnyKeys: true, AtomicDatabases: databases})}
		awaitTrue(t, "a ready node", func() bool { return n.status.Ready() == nil })
		shop := n.createToken(t, "shop", "db=1 max-size=16KiB bulk-delete=deny")
		n.wantStatus(t, shop.Token, "PUT /2/k v", 403)
		c := n.dialAs(t, shop.Token)
		c.want("set k v", "+OK", "select 2", "-NOPERM...", "flushdb", "-NOPERM...")
		awaitTrue(t, "the size limit", func() bool { return strings.HasPrefix(c.do("set", rand.Text(), "v"), "-OOM") })

		cache := n.dialAs(t, n.createToken(t, "cache", "db=2 max-size=16KiB evict=true").Token)
		for i := range 10 {
			cache.want(fmt.Sprintf("set k%d v", i), "+OK")
		}
		awaitTrue(t, "an eviction", func() bool { return cache.do("dbsize") != ":10" })

		if metrics := n.wantStatus(t, adminToken, "GET /-/metrics", 200); !strings.Contains(metrics, `token="shop"`) {
			t.Error("the metrics lack the token's name")
		}
		if got := n.membersAs(t, adminToken).Tokens[1]; got.ID != shop.ID || got.Connections != 1 {
			t.Errorf("got the usage %+v, want the ID %s and one connection", got, shop.ID)
		}
	}
}

func TestClientsSeeNeitherTheTokenRecordNorAToken(t *testing.T) {
	t.Parallel()
	n := runShared(t, onlyAdmin)
	shop := n.createToken(t, "shop", "")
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
				responses.WriteString(n.askAs(t, adminToken, method, target, body))
			}
		}
	}
	c := n.dialAs(t, adminToken)
	c.want("flushall", "+OK", "exists "+key, ":0", "dbsize", ":0", "set "+key+" v", "+OK", "del "+key, ":1")
	if after, _ := n.store.Get(key); after.Version != before.Version || strings.Contains(responses.String(), string(before.Value[12:50])) {
		t.Error("a request has changed or revealed the record")
	}
	n.wantStatus(t, shop.Token, "PUT /k v", 201)
	for _, path := range []string{"backup", "tokens", "events?follow=0", "metrics", "members"} {
		if strings.Contains(n.wantStatus(t, adminToken, "GET /-/"+path, 200), shop.Token[len(token.StoredPrefix):]) {
			t.Errorf("/-/%s reveals the token", path)
		}
	}
}

func TestOnlyLocalRequestsRunWithoutAConfirmation(t *testing.T) {
	t.Parallel()
	nodes, _ := runThreeWithTokens(t, onlyAdmin)
	n := nodes[0]
	_, err := n.databases.Catalogue.Create(t.Context(), 1, head.Settings{})
	cluster.Must(t, err)
	shop := n.createToken(t, "shop", "").Token
	n.wantStatus(t, adminToken, "PUT /1/local?w=all v", 201)
	nodes[1].stop(t)()
	nodes[2].stop(t)()
	const unconfirmed = "cannot confirm the token"
	for _, request := range []string{
		"GET /k", "PUT /k v", "GET /k?r=2", "POST /k?add=1&w=1", "PUT /k?w=1&ttl=keep v", "PUT /1/k?w=1 v", "GET /-/keys",
		`POST /-/batch [{"get":"k"}]`, "GET /-/subscribe?channel=a", "GET /-/backup", "GET /-/ui/keys",
	} {
		if got := n.wantStatus(t, shop, request, 503); !strings.Contains(got, unconfirmed) {
			t.Errorf("%s has passed the check of its token: %.300s", request, got)
		}
	}
	n.wantStatus(t, shop, "PUT /k?w=1 v", 201)
	for _, request := range []string{"GET /k?r=1", `POST /-/batch [{"get":"k","r":1}]`, "GET /-/metrics", "GET /-/backup?r=1"} {
		n.wantStatus(t, shop, request, 200)
	}
	n.wantStatus(t, "a-wrong-token", "GET /k?r=1", 503)
	n.wantStatus(t, "a-wrong-token", "GET /-/healthy", 200)
	n.wantStatus(t, adminToken, "GET /-/members", 200)

	for _, lines := range []string{
		"get k", "set k v", "scan 0", "watch k", "multi; get k; exec", "eval return(1) 0", "publish a b", "pubsub channels",
		"config set notify-keyspace-events KA", "readonly; set k v", "readonly; select 1; mget k l", "auth a-wrong-token",
		"readonly; select 1; dbsize", "readonly; select 1; multi; get k; exec", "readonly; select 1; eval_ro return(1) 0",
	} {
		c := n.dialAs(t, shop)
		var got string
		for line := range strings.SplitSeq(lines, ";") {
			got = c.do(strings.Fields(line)...)
		}
		if !strings.HasPrefix(got, "-TRYAGAIN") || !strings.Contains(got, unconfirmed) {
			t.Errorf("%s: got %s, want a retryable error about the token", lines, got)
		}
	}
	n.dialAs(t, shop).want("readonly", "+OK", "select 1", "+OK", "get local", "v", "exists k", ":0")
	newer, _ := token.GenerateStored()
	for _, line := range []string{"blpop k 0", "subscribe a", "auth " + newer} {
		c := n.dialAs(t, shop)
		fmt.Fprintf(c, "%s\r\n", line)
		if got, err := io.ReadAll(c); len(got) > 0 || err != nil {
			t.Errorf("%s: got %q, %v, want a disconnect without a reply", line, got, err)
		}
	}
}

func TestAStartingNodeDoesNotCallAStoredTokenInvalid(t *testing.T) {
	t.Parallel()
	n := newNode(Config{Password: adminToken})
	cluster.Must(t, n.credentials.Load(n.logger))
	rejection := func() error { return replication.ErrClosed }
	stored, _ := token.GenerateStored()
	for text, want := range map[string]int{stored: 503, shopToken: 401} {
		r := httptest.NewRequest("GET", "http://localhost/k", nil)
		r.Header.Set("Authorization", "Bearer "+text)
		w := httptest.NewRecorder()
		n.newOutsideHandler("started", rejection, rejection).ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("got %d, want %d", w.Code, want)
		}
	}
}

// A clone has the ID of the original cluster, so its record has the same key and can be newer.
func TestABackupOfACloneDoesNotChangeTokens(t *testing.T) {
	t.Parallel()
	n := runShared(t, onlyAdmin)
	shop := n.createToken(t, "shop", "")
	n.stop(t)()
	data := t.TempDir()
	cluster.Must(t, os.CopyFS(data, os.DirFS(n.cfg.Data)))
	n = runWithTokens(t, Config{Data: n.cfg.Data}, onlyAdmin)
	n.wantStatus(t, shop.Token, "PUT /k v", 201)
	n.revokeToken(t, "shop")
	clone := runWithTokens(t, Config{Data: data}, onlyAdmin)
	clone.createToken(t, "staging", "")
	for _, options := range []client.RestoreOptions{{}, {AsNew: true}, {Tokens: true, DryRun: true}} {
		_, err := n.adminClient(t).Restore(t.Context(), bytes.NewReader(clone.backUp(t)), options)
		cluster.Must(t, err)
		if got, err := n.adminClient(t).Tokens(t.Context()); len(got) > 0 || err != nil {
			t.Errorf("%+v: got the tokens %+v, %v, want none", options, got, err)
		}
	}
}

func TestASingleNodeWithStoredTokensStaysOutOfAMerge(t *testing.T) {
	t.Parallel()
	n := runShared(t, onlyAdmin)
	n.createToken(t, "shop", "")
	if err := n.checkMerge(t.Context(), "", ""); !strings.Contains(fmt.Sprint(err), "stored tokens") {
		t.Errorf("got %v, want that the merge is rejected", err)
	}
	n.revokeToken(t, "shop")
	cluster.Must(t, n.checkMerge(t.Context(), "", ""))
	n.createToken(t, "late", "")
	n.restart.isServed = true
	n.restart.rollbacks <- membership.ErrOtherHistory // stops the node with this cause
	err := <-n.done
	n.done <- nil
	if !errors.Is(err, joincheck.ErrMergeCancelled) {
		t.Errorf("got %v, want a cancelled merge", err)
	}
}

// BenchmarkTokenKinds compares the two kinds of token on the fastest requests that confirm one.
func BenchmarkTokenKinds(b *testing.B) {
	n := runShared(b, sharedTokens)
	n.put(b, "1/k", "v")
	for kind, text := range map[string]string{"file": shopToken, "stored": n.createToken(b, "app", "db=1").Token} {
		b.Run("HTTP/"+kind, func(b *testing.B) {
			for b.Loop() {
				n.wantStatus(b, text, "GET /1/k", 200)
			}
		})
		b.Run("RedisPipeline/"+kind, func(b *testing.B) {
			c := n.dialAs(b, text)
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

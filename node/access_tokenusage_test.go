package node

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// membersAs returns the response to GET /-/members for a token.
func (n *sharedNode) membersAs(t *testing.T, text string) (m client.Members) {
	t.Helper()
	response := n.request(t, text, "GET", "/-/members", "")
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&m); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestUsageTellsTwoTokensOfAnApplicationApart(t *testing.T) {
	t.Parallel()
	const newToken = "new-token-of-the-shop"
	n := runShared(t, sharedTokens)
	old := n.dialAs(t, shopToken)
	watch := n.request(t, shopToken, "GET", "/-/watch", "")
	defer watch.Body.Close()
	digests := n.membersAs(t, monitorToken).TokenDigests

	n.reload(t, sharedTokens+"write "+newToken+" name=shop db=1\n")
	m := n.membersAs(t, monitorToken)
	if len(digests) != 1 || slices.Equal(m.TokenDigests, digests) || digests[0] == n.credentials.Tokens.Load().Digest(nil) {
		t.Errorf("got the digests %q before the reload and %q after it", digests, m.TokenDigests)
	}
	if got := m.Tokens[1]; got.Connections != 2 || got.LastUsed.IsZero() || got.IsCaller {
		t.Errorf("old token: got %+v, want the Redis connection and the watch", got)
	}
	if got := m.Tokens[4]; got.Connections != 0 || !got.LastUsed.IsZero() || got.Line != 5 {
		t.Errorf("new token: got %+v, want no use", got)
	}

	old.want("auth "+newToken, "+OK")
	if got := n.membersAs(t, monitorToken).Tokens; got[1].Connections != 1 || got[4].Connections != 1 {
		t.Errorf("after the Redis client has switched: got %+v", got)
	}
	old.Close()
	watch.Body.Close()
	isConnected := func(u client.TokenUsage) bool { return u.Connections != 0 }
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		got := n.membersAs(t, monitorToken).Tokens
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
	n := runShared(t, sharedTokens+"write "+cacheToken+" name=cache db=2 max-size=4kB\n")
	n.put(t, "2/page", "x")
	want := []client.Quota{{Name: "cache", MaxSize: "4kB", MaxBytes: 4000, Bytes: 4096}}
	for _, text := range []string{monitorToken, cacheToken} {
		if got := n.membersAs(t, text).QuotasReached; !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
	if got := n.membersAs(t, shopToken); got.QuotasReached != nil || got.Tokens != nil {
		t.Errorf("another application sees %+v and %+v", got.QuotasReached, got.Tokens)
	}
}

func TestBulkDeletesCanBeDenied(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"", " db=1"} {
		n := runShared(t, "write "+shopToken+scope)
		c := n.dialAs(t, shopToken)
		c.want("select 1", "+OK", "set a 1", "+OK", "set b 2", "+OK")
		n.reload(t, "write "+shopToken+scope+" bulk-delete=deny")
		c.want("flushdb", "-NOPERM...", "flushall async", "-NOPERM...", "del b", ":1")
		for _, target := range []string{"/-/keys?prefix=1/", "/-/keys?all=1"} {
			if got := n.askAs(t, shopToken, "DELETE", target, ""); !strings.HasPrefix(got, "403 ") {
				t.Errorf("DELETE %s with the scope %q: got %s, want 403", target, scope, got)
			}
		}
		c.want("get a", "1")
		n.reload(t, "write "+shopToken+scope+" bulk-delete=allow")
		c.want("flushdb", "+OK", "exists a", ":0")
	}
}

func TestBusiestKeysOfBothProtocolsAreShownWithinTheScope(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens)
	n.put(t, "1/cart", "x")
	shop := n.dialAs(t, shopToken)
	shop.want("readonly", "+OK") // reads from the cache
	reads := strings.Repeat(`{"get":"config/web/theme"}`, 100)
	for deadline := time.Now().Add(time.Minute); len(n.http.api.HotKeys(10)) < 2; {
		if time.Now().After(deadline) {
			t.Fatalf("got %+v, want two keys", n.http.api.HotKeys(10))
		}
		n.askAs(t, webToken, "POST", "/-/batch", reads)
		for range 100 {
			shop.want("get cart", "x")
		}
	}
	for _, path := range []string{"/-/hot-keys", "/-/ui/clients"} {
		for text, want := range map[string][2]bool{
			adminToken: {true, true}, shopToken: {true, false}, webToken: {false, true}, monitorToken: {false, false},
		} {
			page := n.askAs(t, text, "GET", path, "")
			got := [2]bool{strings.Contains(page, "1/cart"), strings.Contains(page, "config/web/theme")}
			if got != want {
				t.Errorf("%s as %s shows the two keys: got %v, want %v", path, text, got, want)
			}
		}
	}
}

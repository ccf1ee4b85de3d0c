package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestUsageTellsTwoTokensOfAnApplicationApart(t *testing.T) {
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
	n.put(t, "1/cart", "x")
	shop := n.DialAs(t, nodetest.ShopToken)
	shop.Want("readonly", "+OK") // reads from the cache
	reads := strings.Repeat(`{"get":"config/web/theme"}`, 100)
	for deadline := time.Now().Add(time.Minute); len(n.http.api.HotKeys(10)) < 2; {
		if time.Now().After(deadline) {
			t.Fatalf("got %+v, want two keys", n.http.api.HotKeys(10))
		}
		n.AskAs(t, nodetest.WebToken, "POST", "/-/batch", reads)
		for range 100 {
			shop.Want("get cart", "x")
		}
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

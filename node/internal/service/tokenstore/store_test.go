package tokenstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	_ "github.com/protocol7/snakes/test/support/seed"
)

func (n *fakeNode) create(t testing.TB, name string) client.CreatedToken {
	t.Helper()
	created, err := n.Create(t.Context(), "write", map[string]string{"name": name})
	if err != nil {
		t.Fatal(err)
	}
	return created
}

func (n *fakeNode) expect(t *testing.T, text string, need Need, want decision, maxWait time.Duration) {
	t.Helper()
	if got, waited := n.use(text, need); got != want || waited > maxWait {
		t.Fatalf("got the decision %d after %v, want %d within %v", got, waited, want, maxWait)
	}
}

// inCluster runs a test with fake time. a coordinates changes, and b has the faults.
func inCluster(t *testing.T, test func(t *testing.T, a, b *fakeNode)) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t.Context())
		synctest.Wait() // a node that starts late would find the tokens of the test, and confirm them
		test(t, c.nodes[0], c.nodes[1])
	})
}

func TestChangesAreEffectiveWhenTheyReturnUnderRandomFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			c := startCluster(ctx)
			var valid, revoked []client.CreatedToken
			for range 30 {
				n := c.nodes[rapid.IntRange(0, 2).Draw(t, "node")]
				switch rapid.IntRange(0, 5).Draw(t, "step") {
				case 0:
					if created, err := n.Create(ctx, "read", map[string]string{"name": "a"}); err == nil {
						valid = append(valid, created)
					}
				case 1:
					if len(valid) == 0 {
						break
					}
					if _, err := n.Revoke(ctx, "", valid[0].ID); err == nil {
						revoked = append(revoked, valid[0])
						valid = valid[1:]
					}
				case 2:
					n.isIsolated.Store(!n.isIsolated.Load())
				case 3:
					n.isDeaf.Store(!n.isDeaf.Load())
				case 4:
					n.readDelay.Store(int64(rapid.IntRange(0, 8).Draw(t, "delay")) * int64(time.Second/2))
				case 5:
					time.Sleep(time.Duration(rapid.IntRange(0, 700).Draw(t, "pause")) * 100 * time.Millisecond)
				}
				for i, n := range c.nodes {
					for _, created := range slices.Backward(revoked) {
						if got, _ := n.use(created.Token, NeedsMajority); got == accept {
							t.Fatalf("node %d accepts a revoked token", i)
						}
					}
					for _, created := range slices.Backward(valid) {
						if got, _ := n.use(created.Token, NeedsMajority); got == reject {
							t.Fatalf("node %d rejects a valid token", i)
						}
					}
				}
			}
		})
	})
}

func TestAChangeWaitsOnlyIfANodeDoesNotConfirmIt(t *testing.T) {
	inCluster(t, func(t *testing.T, a, b *fakeNode) {
		began := time.Now()
		shop := a.create(t, "shop")
		if shop.Unconfirmed != nil || time.Since(began) > 0 {
			t.Errorf("got %v after %v, want no wait", shop.Unconfirmed, time.Since(began))
		}
		b.expect(t, shop.Token, NeedsMajority, accept, 0)
		b.isIsolated.Store(true)
		revoked, err := a.Revoke(t.Context(), "shop", "")
		if err != nil || !slices.Equal(revoked.Unconfirmed, []string{"n1"}) {
			t.Errorf("got %+v, %v, want n1 as unconfirmed", revoked, err)
		}
		b.expect(t, shop.Token, NeedsMajority, unavailable, retryInterval)
		b.expect(t, "any-other-token", ReadsLocally, unavailable, retryInterval)
		b.expect(t, shop.Token, ReadsLocally, accept, 0)
		b.expect(t, shop.Token, WritesLocally, accept, 0)
		b.expect(t, fileToken, NeedsMajority, accept, 0)
		b.expect(t, "", NeedsMajority, reject, 0)
		b.isIsolated.Store(false)
		time.Sleep(2 * retryInterval)
		b.expect(t, shop.Token, ReadsLocally, reject, 0)
	})
}

// revokeSilently commits a revocation of all tokens, like a coordinator that then fails.
func (n *fakeNode) revokeSilently(t *testing.T) {
	if _, err := n.update(t.Context(), func([]entry) ([]entry, error) { return []entry{}, nil }); err != nil {
		t.Fatal(err)
	}
}

func TestARetryCompletesAnInterruptedRevocation(t *testing.T) {
	inCluster(t, func(t *testing.T, a, b *fakeNode) {
		shop := a.create(t, "shop")
		b.expect(t, shop.Token, NeedsMajority, accept, 0)
		a.revokeSilently(t)
		if _, err := a.Revoke(t.Context(), "shop", ""); !errors.Is(err, errkind.ErrNoResource) {
			t.Errorf("got %v, want no match", err)
		}
		b.expect(t, shop.Token, NeedsMajority, reject, 0)
	})
}

func TestAConfirmationExpiresDuringASuspend(t *testing.T) {
	inCluster(t, func(t *testing.T, a, b *fakeNode) {
		shop := a.create(t, "shop")
		b.expect(t, shop.Token, NeedsMajority, accept, 0)
		a.revokeSilently(t)
		b.suspended.Store(int64(Period))
		b.expect(t, shop.Token, WritesLocally, reject, renewInterval)
	})
}

func TestReadsDependOnTimeAndNotOnRequests(t *testing.T) {
	inCluster(t, func(t *testing.T, a, b *fakeNode) {
		b.expect(t, "a-wrong-token", NeedsMajority, reject, 0)
		shop := a.create(t, "shop")
		b.expect(t, fileToken, NeedsMajority, accept, 0)
		time.Sleep(time.Hour)
		if got := b.reads.Load(); got != 0 {
			t.Errorf("got %d reads before a stored token was used", got)
		}
		b.readDelay.Store(int64(time.Second)) // as beside a silent member
		b.expect(t, shop.Token, NeedsMajority, accept, time.Second)
		for i := range 1000 {
			b.expect(t, shop.Token, NeedsMajority, accept, 0)
			b.expect(t, fmt.Sprint(token.StoredPrefix, i), NeedsMajority, reject, 0)
			time.Sleep(10 * time.Millisecond)
		}
		if got := b.reads.Load(); got > 12 {
			t.Errorf("got %d reads in 11 seconds", got)
		}
		time.Sleep(2 * idleTime)
		b.reads.Store(0)
		time.Sleep(time.Hour)
		if got := b.reads.Load(); got != 0 {
			t.Errorf("got %d reads on an idle node", got)
		}
	})
}

func TestAnIdleConnectionLosesItsTokenWithoutANotice(t *testing.T) {
	inCluster(t, func(t *testing.T, a, b *fakeNode) {
		shop := a.create(t, "shop")
		grant := b.cfg.Tokens.Load().Lookup(shop.Token)
		defer grant.Hold()()
		time.Sleep(2 * idleTime)
		a.revokeSilently(t)
		time.Sleep(Period)
		if !grant.IsRevoked() {
			t.Error("the grant is still valid")
		}
	})
}

func TestANodeDropsATokenThatTheClusterHasLost(t *testing.T) {
	inCluster(t, func(t *testing.T, a, b *fakeNode) {
		shop := a.create(t, "shop")
		a.cluster.record = replication.Record{}
		b.expect(t, shop.Token, NeedsMajority, reject, 0)
	})
}

func TestTheNumberOfTokensIsLimited(t *testing.T) {
	inCluster(t, func(t *testing.T, a, _ *fakeNode) {
		for range token.MaxTokens {
			a.create(t, "shop")
		}
		if _, err := a.Create(t.Context(), "read", map[string]string{"name": "a"}); !errors.Is(err, errkind.ErrTokenState) {
			t.Errorf("got %v, want a rejection", err)
		}
	})
}

func TestAnEntryThatThisReleaseCannotEnforceIsKeptAndRejected(t *testing.T) {
	for _, e := range []entry{
		{Role: "admin", Attributes: map[string]string{"name": "later"}},
		{Role: "write", Attributes: map[string]string{"name": "later", "expires": "tomorrow"}},
	} {
		inCluster(t, func(t *testing.T, a, b *fakeNode) {
			text, hash := token.GenerateStored()
			e.Hash = hash[:]
			_, _ = a.update(t.Context(), func([]entry) ([]entry, error) { return []entry{e}, nil })
			b.expect(t, a.create(t, "shop").Token, NeedsMajority, accept, 0)
			b.expect(t, text, NeedsMajority, reject, 0)
			if value := a.cluster.load().Value; !bytes.Contains(value, []byte("later")) {
				t.Errorf("the entry is missing from %s", value)
			}
		})
	}
}

func FuzzRecordsAndNotices(f *testing.F) {
	f.Add([]byte(`[{"sha256":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=","role":"read","attributes":{"name":"a","db":"1"}}]`))
	f.Add([]byte(`[{"sha256":"AAAA"},null]`))
	f.Add([]byte(`{"key":"-/config/tokens/c","version":"AAAA","value":"W10=","name":"a"}`))
	f.Fuzz(func(t *testing.T, input []byte) {
		n := startCluster(t.Context()).nodes[0]
		n.offer(replication.Record{Key: Key("c"), Value: input})
		_, _ = n.HandleNotice(input)
		for _, grant := range n.cfg.Tokens.Load().Grants() {
			if grant.IsStored() == (grant.Role == token.Admin) {
				t.Errorf("got %+v, want the admin role only from the file", grant)
			}
		}
		n.expect(t, fileToken, NeedsMajority, accept, time.Hour)
	})
}

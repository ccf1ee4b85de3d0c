package access

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/token"
)

func TestHotKeysSurviveAFloodOfOtherKeysAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quotas := NewQuotas(nil, nil)
		h := quotas.HotKeys
		for i := range 100_000 {
			h.addSample(fmt.Sprint("blog/", i), false)
			if i%100 == 0 {
				h.addSample("shop/cart", true)
			}
			if i%50 == 0 {
				h.addSample("blog/hot", false)
			}
		}
		for _, m := range h.minutes {
			if len(m.keys) > keysPerMinute {
				t.Errorf("got %d keys in a minute, want at most %d", len(m.keys), keysPerMinute)
			}
		}
		time.Sleep((hotKeyMinutes - 1) * time.Minute)
		all := quotas.Policy(token.Grant{Role: token.Read})
		got := all.HotKeys(2)
		if len(got) != 2 || got[0].Key != "blog/hot" || got[1].Key != "shop/cart" || got[1].Writes < 990*sampleOneIn {
			t.Errorf("got %+v, want blog/hot and shop/cart", got)
		}
		if got := quotas.Policy(shop).HotKeys(10); len(got) != 1 || got[0].Key != "shop/cart" {
			t.Errorf("scoped token: got %+v, want only shop/cart", got)
		}
		if got := quotas.Policy(token.Grant{Role: token.Monitor}).HotKeys(10); len(got) != 0 {
			t.Errorf("monitor token: got %+v, want no key names", got)
		}
		time.Sleep(time.Minute)
		if got := all.HotKeys(10); len(got) != 0 {
			t.Errorf("after %d minutes: got %+v", hotKeyMinutes, got)
		}
	})
}

func TestKeyWithOneSampleIsNotHot(t *testing.T) {
	quotas := NewQuotas(nil, nil)
	quotas.HotKeys.addSample("once", false)
	quotas.HotKeys.addSample("twice", false)
	quotas.HotKeys.addSample("twice", true)
	if got := quotas.Policy(token.Grant{Role: token.Read}).HotKeys(10); len(got) != 1 || got[0].Key != "twice" {
		t.Errorf("got %+v, want only the key with two samples", got)
	}
}

func TestEveryReadAndWriteOfAKeyIsSampled(t *testing.T) {
	const calls = 40 * sampleOneIn // the chance of fewer than two samples is 41 e^-40
	for name, isWrite := range map[string]bool{
		"Get": false, "GetWithLocal": false, "Write": true, "Update": true,
	} {
		for _, grant := range []token.Grant{shop, {Role: token.Admin}} {
			policy := NewQuotas(nil, nil).Policy(grant)
			method := reflect.ValueOf(NewCoordinator(policy, nil)).MethodByName(name)
			for range calls {
				reachesBackend(method, "shop/a")
			}
			got := policy.HotKeys(10)
			if len(got) != 1 || (got[0].Writes > 0) != isWrite || got[0].Reads+got[0].Writes > 3*calls {
				t.Errorf("%s as %s: got %+v after %d calls", name, grant.Role, got, calls)
			}
		}
	}
}

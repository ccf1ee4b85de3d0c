package lockstate

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	_ "github.com/protocol7/snakes/test/support/seed"
)

const (
	heldByNode   = `"holder":{"id":"other","ttl":"5s","renewals":1000000007}`
	heldDirectly = `"holder":{"id":"other","ttl":"5s","renewals":7}`
	earlier      = `{"id":"b","since":"1999-01-01T00:00:00Z"}`
	own          = `{"id":"a","since":"2000-01-01T00:00:00Z"}`
	later        = `{"id":"c","since":"2001-01-01T00:00:00Z"}`
)

func stateWith(t *testing.T, fields string) State {
	t.Helper()
	s, err := ParseFor(1, []byte(strings.TrimSuffix(`{"token":7,`+fields, ",")+"}\n"))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func waiting(entries ...string) string { return `"waiting":[` + strings.Join(entries, ",") + "]" }

func newClaim(wait time.Duration) Claim {
	client := Holder{ID: "me", TTL: Duration(time.Second), Since: time.Now()}
	return Claim{Client: client, Deadline: time.Now().Add(wait), Node: "a", IsFirst: wait > 0, MaxValue: 1 << 20}
}

func TestTimeUntilAClaimIsGranted(t *testing.T) {
	for name, row := range map[string]struct {
		before, now string
		wait, want  time.Duration
		hints       string // after the grant
	}{
		"free":                     {"", "", MaxWait, 0, ""},
		"dead holder":              {"", heldByNode, MaxWait, 5 * time.Second, ""},
		"later waiter":             {"", waiting(later), MaxWait, 0, "c"},
		"stale entry":              {"", waiting(earlier, later), MaxWait, turnTime, "c"},
		"stale entries, no wait":   {"", waiting(earlier, own, later), 0, Precedence, ""},
		"stale entry, short wait":  {"", waiting(earlier), time.Millisecond, time.Millisecond + Precedence, ""},
		"turn of direct clients":   {heldByNode, `"awaited":true`, MaxWait, Precedence, ""},
		"direct clients, no wait":  {heldDirectly, `"awaited":true`, 0, Precedence, ""},
		"turn after a direct one":  {heldDirectly, `"awaited":true`, MaxWait, 0, ""},
		"dead direct holder":       {"", heldDirectly, MaxWait, 5 * time.Second, ""},
		"list cleared by a client": {waiting(earlier, own, later), "", MaxWait, turnTime, "c"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			claim := newClaim(row.wait)
			seen := Observation{}.After(stateWith(t, row.before))
			s := stateWith(t, row.now)
			for outcome, at := claim.Apply(&s, seen); outcome != Granted; outcome, at = claim.Apply(&s, seen) {
				if _, keep := s.KeyTTL(); s.Holder != nil && !keep {
					t.Errorf("%s: waiting extends the life of the key", name)
				}
				seen = seen.After(s)
				time.Sleep(min(time.Until(at), 100*time.Millisecond))
			}
			hints := ""
			for _, h := range s.Waiting {
				hints += h.ID
			}
			if s.Awaited {
				hints += "awaited"
			}
			if took := time.Since(began); took != row.want || hints != row.hints || s.Token <= 7 {
				t.Errorf("%s: got token %d after %v with hints %q, want %v and %q", name, s.Token, took, hints, row.want, row.hints)
			}
		})
	}
}

func TestWaitingBehindADirectHolderMakesItDefer(t *testing.T) {
	for holder, want := range map[string]bool{heldDirectly: true, heldByNode: false} {
		s := stateWith(t, holder)
		if outcome, _ := newClaim(MaxWait).Apply(&s, Observation{}); outcome != Listed || s.Awaited != want {
			t.Errorf("behind %s: got outcome %d and %+v", holder, outcome, s)
		}
	}
}

func TestWaiterDoesNotDeferToItsEntryOfAFailedNode(t *testing.T) {
	s := stateWith(t, heldByNode)
	claim := newClaim(MaxWait)
	claim.Apply(&s, Observation{})
	s.FreePlace("other")
	claim.Node = "b"
	if outcome, _ := claim.Apply(&s, Observation{}); outcome != Granted || len(s.Waiting) > 0 {
		t.Errorf("got outcome %d and %+v", outcome, s)
	}
}

// Older clients ignore the token, and would replace the second holder early.
func TestAReusedIDLooksLikeARenewal(t *testing.T) {
	first, second := New(1), New(1)
	newClaim(0).Apply(&first, Observation{})
	newClaim(0).Apply(&second, Observation{})
	if IsSameRenewal(first.Holder, second.Holder) {
		t.Errorf("both grants have the count %d", first.Holder.Renewals)
	}
}

func TestClaimsNeverReplaceALiveHolderAndKeepTheValueSmall(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		steps := rapid.SliceOfN(rapid.IntRange(0, 1<<20), 50, 200).Draw(r, "steps")
		synctest.Test(t, func(t *testing.T) {
			text := []byte(`{"token":7}` + "\n")
			var seen [13]Observation
			var heldUntil time.Time
			for _, n := range steps {
				time.Sleep(time.Duration(n%300) * time.Millisecond)
				s, _ := Parse(text)
				token := s.Token
				node := n % len(seen)
				claim := newClaim(time.Duration(n%3) * time.Minute)
				claim.Node = fmt.Sprintf("%032d", node)
				claim.Client.ID = fmt.Sprint(n % 17)
				claim.Client.Host = strings.Repeat("h", 255)
				outcome, _ := claim.Apply(&s, seen[node])
				if outcome == Granted && (time.Now().Before(heldUntil) || s.Token <= token) {
					t.Fatalf("granted token %d while the lock was %s", s.Token, text)
				}
				if outcome == Granted || outcome == Repeated {
					heldUntil = time.Now().Add(time.Second)
				}
				seen[node] = seen[node].After(s)
				if text, _ = s.Encode(); len(text) > 1700 {
					t.Fatalf("the value has %d bytes", len(text))
				}
			}
		})
	})
}

func FuzzParse(f *testing.F) {
	f.Add(`{"token":7,` + heldByNode + "," + waiting(later, own, earlier, own) + "}")
	f.Add(`{"places":[{"token":7}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		s, err := ParseFor(1, []byte(text))
		if err != nil {
			return
		}
		newClaim(time.Second).Apply(&s, Observation{})
		if encoded, err := s.Encode(); err == nil {
			if _, err := ParseFor(1, encoded); err != nil {
				t.Errorf("%s became %s: %v", text, encoded, err)
			}
		}
	})
}

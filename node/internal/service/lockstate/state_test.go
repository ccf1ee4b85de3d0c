package lockstate

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestParseAcceptsOnlyLocks(t *testing.T) {
	const holder = `{"id":"A","host":"h","pid":1,"purpose":"p","since":"2026-01-01T00:00:00+01:00","ttl":"15s","renewals":0}`
	for want, values := range map[bool][]string{
		true: {
			`{"token":1767225600000000}` + "\n",
			`{"token":1767225600000000}`,
			`{"token":48291300}` + "\n", // from a machine whose clock shows 1970
			`{"token":7,"holder":` + holder + `,"awaited":true}`,
			`{"token":7,` + waiting(own) + `}`,
			`{"awaited":true,"places":[{"token":7},{"token":8,"holder":` + holder + `}],"waiting":[` + holder + `]}`,
		},
		false: {
			``, `null`, `{}`, `7`,
			`{"user":"ann","token":1767225600000000}`,
			`{"token":482913}`,
			`{"token":8674665223082153551}`,
			`{"token": 482913}` + "\n",
			`{"Token":482913}` + "\n",
			`{"token":-7}` + "\n",
			`{"token":1767225600000000}` + "\n" + `{"token":1767225600000001}`,
			`{"token":1767225600000000}]`,
			`{"token":7,"holder":{"id":"ann"}}`,
			`{"token":7,"holder":{"id":"ann","ttl":"1h","role":"admin"}}`,
			`{"places":[{}]}`,
			`{"token":7,"places":[{"token":7}]}`,
		},
	} {
		for _, text := range values {
			if _, err := Parse([]byte(text)); (err == nil) != want {
				t.Errorf("%q: got %v, want a lock: %v", text, err, want)
			}
		}
	}
}

func TestKeyExpiry(t *testing.T) {
	const minute, hour = time.Minute, time.Hour
	for name, row := range map[string]struct {
		ttl                           time.Duration // of the holder, if there is one
		isRenewed                     bool
		token, offset, previous, want time.Duration // the cluster time is one hour
	}{
		"granted":                     {ttl: 40 * minute, isRenewed: true, want: hour + 41*minute},
		"granted for ten hours":       {ttl: 10 * hour, isRenewed: true, want: 11*hour + 6*minute},
		"a waiter is listed":          {ttl: hour, token: 5 * hour, previous: 2 * hour, want: 2 * hour},
		"released":                    {token: hour, previous: 2 * hour, want: 2 * hour},
		"the token is ahead":          {token: 5 * hour, previous: 2 * hour, want: 5*hour + minute},
		"all clocks were set forward": {token: 5 * hour, offset: 4 * hour, previous: 2 * hour, want: 2 * hour},
		"released by a direct client": {token: hour},
	} {
		s := State{Token: row.token.Microseconds(), isRenewed: row.isRenewed}
		if row.ttl > 0 {
			s.Holder = &Holder{TTL: Duration(row.ttl)}
		}
		if got := s.KeyExpiry(row.previous.Milliseconds(), hour.Milliseconds(), row.offset); got != row.want.Milliseconds() {
			t.Errorf("%s: got %d ms, want %v", name, got, row.want)
		}
	}
}

func TestTokenIncreasesAcrossExpiryWithAClockErrorBelowAMinute(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string, limit time.Duration) time.Duration {
			return time.Duration(rapid.Int64Range(-limit.Milliseconds(), limit.Milliseconds()).Draw(t, name)) * time.Millisecond
		}
		now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		offset := draw("offset", 24*time.Hour)
		s := State{Token: now.Add(draw("stored", 24*time.Hour)).UnixMicro(), TokenTime: now.Add(offset)}
		s.Grant(&s.Place, Holder{ID: "me", TTL: Duration(time.Second)})
		ends := s.KeyExpiry(0, now.UnixMilli(), offset)
		s.FreePlace("me")
		ends = s.KeyExpiry(ends, now.UnixMilli(), offset)
		next := State{TokenTime: time.UnixMilli(ends).Add(offset + draw("error", 59*time.Second))}
		next.Grant(&next.Place, Holder{})
		if next.Token <= s.Token {
			t.Fatalf("got token %d after %d", next.Token, s.Token)
		}
	})
}

package client_test

import (
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

func TestParseTTLAcceptsCommonFormats(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"30m": 30 * time.Minute, "1h30m": 90 * time.Minute, "1.5h": 90 * time.Minute, "1": time.Second, "1800": 30 * time.Minute, "1800.0": 30 * time.Minute, "1.5": 1500 * time.Millisecond,
		"30 m": 30 * time.Minute, "30min": 30 * time.Minute, "1w": 7 * day, "1 day 2 hours": 26 * time.Hour, "1.5d": 36 * time.Hour,
		"1s": time.Second, "7d": 7 * day, "1d12h": 36 * time.Hour, "3650d": 3650 * day, "315360000": 3650 * day, "87600h0m0s": 3650 * day,
	} {
		if got, err := client.ParseTTL(text); err != nil || got != want {
			t.Errorf("%s: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "0", "999ms", "-5s", "-1", "3650d1s", "3651d", "99999999999d", "999999999999999999999", "315360001", "1M", "1month", "d", "d5h", "-1d", "7d-5h", "1d5", "1e3", "soon", ".", "0.9", "1.2.3",
	} {
		if got, err := client.ParseTTL(text); err == nil {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

func FuzzParseTTL(f *testing.F) {
	for _, text := range []string{"30m", "1d12h", "1800", "-1d", "3651d"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		ttl, err := client.ParseTTL(text)
		if err != nil {
			return
		}
		if again, err := client.ParseTTL(ttl.String()); err != nil || again != ttl || ttl < client.MinTTL || ttl > client.MaxTTL {
			t.Errorf("%q is %v, which is read as %v, %v", text, ttl, again, err)
		}
	})
}

func TestValuesAreSentWithTheirTimeToLive(t *testing.T) {
	var asked string
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked = r.URL.RequestURI()
		w.Header().Set("Expires", "Mon, 21 Dec 2026 07:30:00 GMT")
		w.WriteHeader(http.StatusCreated)
	}))
	for _, row := range []struct {
		ttl   time.Duration
		level client.Level
		want  string
	}{
		{0, client.Default, "/k"},
		{0, client.All, "/k?w=all"},
		{90 * time.Second, client.Default, "/k?ttl=1m30s"},
		{time.Hour, client.All, "/k?ttl=1h0m0s&w=all"},
		{client.KeepTTL, client.Default, "/k?ttl=keep"},
	} {
		value := client.Value{TTL: row.ttl}
		receipt, err := c.Put(t.Context(), "k", value, row.level)
		if err != nil || asked != row.want || receipt.Ends.Format(time.TimeOnly) != "07:30:00" {
			t.Errorf("put with %v: got %v and asked %s, want %s; ends %v", row.ttl, err, asked, row.want, receipt.Ends)
		}
		if _, err := c.PutIf(t.Context(), "k", value, client.Condition{Absent: true}, row.level); err != nil || asked != row.want {
			t.Errorf("put on a condition with %v: got %v and asked %s, want %s", row.ttl, err, asked, row.want)
		}
	}
}

// SetTTL sends no value, and is not retried if it has a condition.
func TestSetTTLSendsNoValue(t *testing.T) {
	var asked, match string
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		asked, match = r.Method+" "+r.URL.RequestURI()+string(body), r.Header.Get("If-Match")
		w.WriteHeader(http.StatusCreated)
	})
	if _, err := newClient(t, url).SetTTL(t.Context(), "k", time.Hour, client.Condition{}, client.Default); err != nil || asked != "PUT /k?ttl=1h0m0s&value=keep" {
		t.Errorf("got %v, and asked %s", err, asked)
	}
	if _, err := newClient(t, url).SetTTL(t.Context(), "k", 0, client.Condition{ETag: "1"}, client.All); err != nil || asked != "PUT /k?value=keep&w=all" || match != `"1"` {
		t.Errorf("a value that is to stay: got %v, and asked %s with If-Match: %s", err, asked, match)
	}
	asked = ""
	if _, err := newClient(t, hangingUp(t), url).SetTTL(t.Context(), "k", 0, client.Condition{ETag: "1"}, client.All); !errors.Is(err, client.ErrUnreachable) || asked != "" {
		t.Errorf("after a lost connection: got %v, and asked %s", err, asked)
	}
}

func TestUpdateKeepsTheExpiryTimeThatItsResultHas(t *testing.T) {
	var asked string
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked = r.URL.RequestURI()
		w.Header().Set("Expires", "Mon, 21 Dec 2026 07:30:00 GMT")
		if r.Method == http.MethodPut {
			w.WriteHeader(http.StatusCreated)
		}
	}))
	for name, row := range map[string]struct {
		change func(v *client.Value)
		want   string
	}{
		"modified copy": {func(v *client.Value) { v.Data = []byte("new") }, "/k?ttl=keep"},
		"new value":     {func(v *client.Value) { *v = client.Value{} }, "/k"},
		"KeepTTL":       {func(v *client.Value) { *v = client.Value{TTL: client.KeepTTL} }, "/k?ttl=keep"},
		"new TTL":       {func(v *client.Value) { v.TTL = time.Minute }, "/k?ttl=1m0s"},
		"later time":    {func(v *client.Value) { v.Ends = v.Ends.Add(time.Hour) }, "/k?ends=2026-12-21T08%3A30%3A00Z"},
	} {
		_, err := c.Update(t.Context(), "k", func(old *client.Value) (client.Value, error) {
			if old.TTL != 0 || old.Ends.Format(time.TimeOnly) != "07:30:00" {
				t.Errorf("got %+v", old)
			}
			row.change(old)
			return *old, nil
		})
		if err != nil || asked != row.want {
			t.Errorf("%s: got %v after a request for %s, want %s", name, err, asked, row.want)
		}
	}
}

func TestUpdateStartsOverIfTheKeyExpiresBeforeTheWrite(t *testing.T) {
	requests := 0
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch requests++; requests {
		case 1:
			w.Header().Set("Expires", "Mon, 21 Dec 2026 07:30:00 GMT")
		case 2, 3:
			answerProblem(w, http.StatusNotFound, "not-found")
		default:
			accept(w, r)
		}
	}))
	_, err := c.Update(t.Context(), "k", func(old *client.Value) (client.Value, error) {
		if old == nil {
			return client.Value{}, nil
		}
		return *old, nil
	})
	if err != nil || requests != 4 {
		t.Errorf("got %v after %d requests, want success after 4", err, requests)
	}
}

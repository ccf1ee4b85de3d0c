package client_test

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
)

// seer starts a server that reports the given ID as its own, and returns its address. For each
// request it calls knows, which returns the other members as "ID ADDRESS".
func seer(t *testing.T, id string, knows func() []string) string {
	return strings.TrimPrefix(serve(t, func(w http.ResponseWriter, r *http.Request) {
		var members []string
		for _, m := range knows() {
			other, address, _ := strings.Cut(m, " ")
			members = append(members, fmt.Sprintf(`{"id":%q,"name":%q,"address":%q}`, other, other, address))
		}
		fmt.Fprintf(w, `{"self":%q,"self_id":%q,"members":[%s]}`, id, id, strings.Join(members, ","))
	}), "http://")
}

func summary(views []client.View) (lines []string) {
	for _, v := range views {
		says := v.Members.Self
		if v.Err != nil {
			says = "no answer"
		}
		lines = append(lines, fmt.Sprintf("%s %s: %s", v.ID, strings.TrimPrefix(v.Server, "http://"), says))
	}
	return lines
}

// Members are discovered transitively, and each is queried once. A different node at a member's
// address is not mistaken for that member.
func TestSurveyDiscoversMembersTransitively(t *testing.T) {
	var a, b, c string
	a = seer(t, "a", func() []string { return []string{"a " + a, "b " + b, "gone 127.0.0.1:1"} })
	b = seer(t, "b", func() []string { return []string{"a " + a, "b " + b, "c " + c, "moved " + a} })
	c = seer(t, "c", func() []string { return []string{"c " + c} })
	got, err := newClient(t, "http://127.0.0.1:1", "http://"+a, "http://"+a).Survey(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"gone 127.0.0.1:1: no answer", "a " + a + ": a", "b " + b + ": b", "c " + c + ": c", "moved " + a + ": no answer",
	}
	if diff := cmp.Diff(want, summary(got)); diff != "" {
		t.Errorf("views (-want +got):\n%s", diff)
	}
}

func TestSurveyReturnsTheErrorsOfServers(t *testing.T) {
	refuses := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		problem(w, http.StatusUnauthorized, `{"type":"urn:snakes:error:unauthorized","title":"Unauthorized","detail":"show a token"}`)
	})
	views, err := newClient(t, "http://127.0.0.1:1", refuses).Survey(t.Context())
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != "unauthorized" {
		t.Errorf("got %v, want what the server says", err)
	}
	if len(views) != 2 || views[0].Err == nil || views[1].Err == nil {
		t.Errorf("got %+v, want two views with errors", views)
	}
	if _, err := newClient(t, "http://127.0.0.1:1").Survey(t.Context()); !errors.Is(err, client.ErrUnreachable) {
		t.Errorf("got %v, want %v", err, client.ErrUnreachable)
	}
}

// A token that is sent only over TLS must not be sent to members in clear text.
func TestSurveyDoesNotDowngradeATokenToPlainHTTP(t *testing.T) {
	member := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("a member was asked, with %q", r.Header.Get("Authorization"))
	})
	proxy := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"self_id":"a","members":[{"id":"b","name":"b","address":%q}]}`, strings.TrimPrefix(member, "http://"))
	})
	c := configured(t, client.Config{Servers: []string{proxy, "https://127.0.0.1:1"}, Token: "secret"})
	views, err := c.Survey(t.Context())
	if err != nil || len(views) != 2 {
		t.Fatalf("got %+v and error %v, want the views of the servers alone", views, err)
	}
	if c.Others(views[0].Members) != nil {
		t.Error("got a client of the other members, which would show them the token")
	}
}

// Members that require TLS are queried over TLS, and may receive the token.
func TestSurveyUsesTLSForMembersThatRequireIt(t *testing.T) {
	member := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer secret" {
			t.Errorf("a member was shown %q, want the token", got)
		}
		w.Header().Set("Snakes-Node", "b")
		fmt.Fprint(w, `{"self":"b","self_id":"b","tls":true,"members":[]}`)
	}))
	t.Cleanup(member.Close)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Snakes-Node", "a")
		fmt.Fprintf(w, `{"self_id":"a","tls":true,"members":[{"id":"b","name":"b","address":%q}]}`, strings.TrimPrefix(member.URL, "https://"))
	}))
	t.Cleanup(server.Close)
	trusted := x509.NewCertPool()
	trusted.AddCert(server.Certificate())
	c := configured(t, client.Config{Servers: []string{server.URL}, Token: "secret", RootCAs: trusted})
	views, err := c.Survey(t.Context())
	if err != nil || len(views) != 2 || views[1].Err != nil || views[1].Server != member.URL {
		t.Errorf("got %+v and error %v, want the member's view", views, err)
	}
	if m, err := c.Others(views[0].Members).Members(t.Context()); err != nil || m.SelfID != "b" {
		t.Errorf("others: got %+v and error %v, want what the member says", m, err)
	}
}

func TestSurveySendsNoTokenToAnotherServerAtAMembersAddress(t *testing.T) {
	stranger := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("another server at the address of a failed member received the token")
		}
		http.Error(w, "log in first", http.StatusUnauthorized)
	})
	partitioned := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			fmt.Fprint(w, `{"self_id":"c"}`)
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"type":"urn:snakes:error:unauthorized","status":401}`)
	})
	server := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"self_id":"a","members":[{"id":"b","name":"b","state":"failed","address":%q},{"id":"c","name":"c","state":"failed","address":%q}]}`,
			strings.TrimPrefix(stranger, "http://"), strings.TrimPrefix(partitioned, "http://"))
	})
	views, err := configured(t, client.Config{Servers: []string{server}, Token: "secret"}).Survey(t.Context())
	if err != nil || len(views) != 3 || views[1].Err == nil || views[2].Err != nil {
		t.Errorf("got %+v and error %v, want a response from c but not from b", views, err)
	}
}

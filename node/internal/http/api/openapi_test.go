package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/internal/http/wire"
	"github.com/protocol7/snakes/replication"
)

// Whether it is a valid document is tested in test/programs.
func TestTheDocumentHasEachRequestUnderANameOfItsOwn(t *testing.T) {
	var is struct {
		Paths map[string]map[string]struct {
			OperationID string `json:"operationId"`
		}
	}
	if err := json.Unmarshal(openAPIDocument(), &is); err != nil {
		t.Fatal(err)
	}
	names, requests := make(map[string]bool), 0
	for _, r := range routes {
		if r.Name == "lockState" || r.Name == "unlockState" { // OpenAPI 3.1 does not have these methods
			continue
		}
		requests += len(r.Methods)
		for _, method := range r.Methods {
			names[is.Paths[r.Path][strings.ToLower(method)].OperationID] = true
		}
	}
	if len(names) != requests || names[""] {
		t.Errorf("%d requests have %d names: %v", requests, len(names), names)
	}
}

// An undocumented parameter is rejected. So is an invalid value of a documented one, which proves
// that a handler reads it.
func TestHandlersReadTheParametersThatAreDescribed(t *testing.T) {
	config, coordinator := fakes()
	coordinator.list = func(replication.Span, replication.Level) (replication.Listing, replication.Receipt, error) {
		return replication.Listing{}, replication.Receipt{}, nil
	}
	n := start(t, config)
	ask := func(r *Route, name string) (detail string) {
		query := url.Values{name: {strings.Repeat("x", 300)}}
		if r.Path == valuePath && name != "key" {
			query.Set("key", "foo")
		}
		a := n.Request(r.Methods[0], r.example()+"?"+query.Encode(), "")
		var is wire.Problem
		if err := json.Unmarshal([]byte(a.Text), &is); err != nil || a.StatusCode != http.StatusBadRequest {
			t.Errorf("%s with a senseless %s: got %d %.100s, want 400", r.Name, name, a.StatusCode, a.Text)
		}
		return is.Detail
	}
	for i := range routes {
		r := &routes[i]
		if detail := ask(r, "whatever"); !strings.Contains(detail, "Unknown parameter") {
			t.Errorf("%s with another parameter: got %s", r.Name, detail)
		}
		if r.Section == "Pub/sub" { // that text is a valid channel; package node tests these parameters
			continue
		}
		for _, p := range r.Query {
			if p.Name == "ID" { // any text is a valid ID
				continue
			}
			if detail := ask(r, p.Name); strings.Contains(detail, "Unknown parameter") {
				t.Errorf("%s with a senseless %s: got %s", r.Name, p.Name, detail)
			}
		}
	}
}

// Clients that cannot put a slash in a path get the same responses.
func TestAKeyIsTheSameInThePathAndAsAParameter(t *testing.T) {
	config, _ := fakes()
	config.AnyKeys = true
	a := New(config.Config)
	site := siteOf(config, a)
	n := webtest.Start(t, web.NewServer(site, config.Log).Server, nil)
	for _, row := range []struct{ method, key, inPath, query, header, value string }{
		{method: "GET", key: "foo"},
		{method: "GET", key: "foo", query: "r=all"},
		{method: "GET", key: "foo", query: "r=none"},
		{method: "GET", key: "foo", header: "If-None-Match", value: "*"},
		{method: "HEAD", key: "foo"},
		{method: "GET", key: "user/ann@example.com"},
		{method: "PUT", key: "user/ann@example.com", query: "ttl=30m&w=1"},
		{method: "PUT", key: "J\u00f6rg", inPath: "J%C3%B6rg"},
		{method: "PUT", key: "foo", header: "If-None-Match", value: "x"},
		{method: "DELETE", key: "a/b/c", query: "w=2"},
		{method: "POST", key: "nope", query: "add=5"},
		{method: "PUT", key: "a//b"},
	} {
		answer := func(target string) string {
			var headers []string
			if row.header != "" {
				headers = []string{row.header, row.value}
			}
			got := n.Request(row.method, target, "", headers...)
			is := fmt.Sprint(got.StatusCode)
			for _, name := range []string{"ETag", "Last-Modified", "Expires", "Snakes-Acks", "Content-Type"} {
				is += "|" + got.Header.Get(name)
			}
			text, _, _ := strings.Cut(got.Text, `"request_id"`)
			return is + "|" + text
		}
		inPath := answer("/" + cmp.Or(row.inPath, row.key) + "?" + row.query)
		asParameter := answer(valuePath + "?key=" + url.QueryEscape(row.key) + "&" + row.query)
		if inPath != asParameter {
			t.Errorf("%s %s?%s: got\n%s\nand as a parameter\n%s", row.method, row.key, row.query, inPath, asParameter)
		}
	}
	for _, request := range []string{"GET " + valuePath, "DELETE " + valuePath + "?key=-/members"} {
		method, target, _ := strings.Cut(request, " ")
		if a := n.Request(method, target, ""); a.StatusCode != http.StatusBadRequest || !strings.Contains(a.Text, "bad-key") {
			t.Errorf("%s: got %d %s, want 400 bad-key", request, a.StatusCode, a.Text)
		}
	}
	if reads, writes := site.Requests.KeyRequests(); reads.Count != 13 || writes.Count != 13 {
		t.Errorf("%d reads and %d writes of keys are counted, want 13 and 13", reads.Count, writes.Count)
	}
}

// A generator that uses the first content type of a body would otherwise send every value as JSON.
// test/programs tests some generated clients.
func TestBytesComeBeforeAnyType(t *testing.T) {
	document := string(openAPIDocument())
	if all, last := strings.Count(document, `"*/*"`), strings.Count(document, `},"*/*":{}}`); all == 0 || all != last {
		t.Errorf("of %d bodies with any type, %d have others first", all, last)
	}
}

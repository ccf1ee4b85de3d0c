//go:build e2e

package programs

import (
	"net/http"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers/gorillamux"
)

// A validator holds the OpenAPI document of a node against the specification, and what clients ask,
// and are answered, against the document. So do programs that were generated from it.
func TestTheOpenAPIDocumentIsValidAndTrue(t *testing.T) {
	_, address := aNode(t)
	url := "http://" + address
	_, text := send(t, request(t, url, "GET /-/openapi.json", "", ""))
	document, err := openapi3.NewLoader().LoadFromData(text)
	if err != nil {
		t.Fatal(err)
	}
	if err := document.Validate(t.Context()); err != nil {
		t.Errorf("the document is not valid: %v", err)
	}
	router, err := gorillamux.NewRouter(document)
	if err != nil {
		t.Fatal(err)
	}
	options := openapi3filter.Options{IncludeResponseStatus: true, AuthenticationFunc: openapi3filter.NoopAuthenticationFunc}
	_, backup := send(t, request(t, url, "GET /-/backup", "", ""))
	asked := map[string]bool{"watchKeys": true, "subscribe": true}
	for _, row := range []struct {
		what, contentType, body string
		status                  int
	}{
		{"PUT /foo", "text/plain", "some value", 201},
		{"GET /foo", "", "", 200},
		{"GET /foo?r=all", "", "", 200},
		{"GET /foo?wait=1s", "", "", 200},
		{"GET /bar", "", "", 404},
		{"PUT /-/value?key=ann&ttl=30m", "text/plain", "Ann", 201},
		{"GET /-/value?key=ann", "", "", 200},
		{"HEAD /-/value?key=ann", "", "", 200},
		{"POST /visits?add=1", "", "", 200},
		{"POST /-/value?key=visits&add=-5&ttl=60s", "", "", 200},
		{"POST /foo?add=1", "", "", 409},
		{"GET /-/keys?limit=10&values=1", "", "", 200},
		{"GET /-/inspect/foo", "", "", 200},
		{"GET /-/conflicts", "", "", 200},
		{"GET /-/conflicts/foo", "", "", 200},
		{"POST /-/batch", "application/json", `[{"put":"a","value":"b"},{"get":"a"},{"get":"nobody"},{"delete":"a"}]`, 200},
		{"DELETE /foo", "", "", 204},
		{"DELETE /-/value?key=ann", "", "", 204},
		{"DELETE /-/keys?prefix=an", "", "", 200},
		{"HEAD /-/watch", "", "", 200}, // the answer to a GET has no end
		{"GET /-/locks/job", "", "", 200},
		{"POST /-/locks/job?ttl=1m&wait=1s&pid=7&holder=01234567890123456789", "", "", 200},
		{"POST /-/locks/job", "", "", 409},
		{"GET /-/locks/job", "", "", 200},
		{"PUT /-/locks/job?holder=01234567890123456789", "", "", 200},
		{"DELETE /-/locks/job?holder=01234567890123456789", "", "", 204},
		{"POST /-/lock?key=job&holder=abcdefghij0123456789", "", "", 200},
		{"GET /-/lock?key=job", "", "", 200},
		{"PUT /-/lock?key=job&holder=abcdefghij0123456789", "", "", 200},
		{"DELETE /-/lock?key=job&holder=abcdefghij0123456789", "", "", 204},
		{"POST /-/publish?channel=news", "text/plain", "hello", 200},
		{"HEAD /-/subscribe?channel=news", "", "", 200},
		{"GET /-/members", "", "", 200},
		{"GET /-/members?format=text", "", "", 200},
		{"DELETE /-/members/nobody", "", "", 404},
		{"PUT /-/databases/9?atomic=true&redeliver=true", "", "", 200},
		{"POST /-/redis/9", "application/json", `["GET","n"]`, 200},
		{"POST /-/redis/9", "application/json", `["GET"]`, 400},
		{"POST /-/redis/9", "application/json", `[]`, 400},
		{"POST /-/redis/9/pipeline", "application/json", `[["SET","n",1],["LLEN","n"]]`, 200},
		{"POST /-/redis/9/multi-exec", "application/json", `[["INCR","n"],["DEL","n"]]`, 200},
		{"POST /-/redis/8/multi-exec", "application/json", `[["INCR","n"]]`, 200},
		{"GET /-/databases", "", "", 200},
		{"POST /-/check/9?repair=1", "", "", 200},
		{"POST /-/accept/9", "", "", 204},
		{"DELETE /-/databases/9", "", "", 204},
		{"PUT /-/history-prefixes?prefix=conf&revisions=5&max-age=7d", "", "", 200},
		{"GET /-/history-prefixes", "", "", 200},
		{"PUT /config", "text/plain", "blue", 201},
		{"GET /-/history/config", "", "", 200},
		{"GET /-/history/config?at=2100-01-01", "", "", 200},
		{"GET /-/history/config?at=10m", "", "", 409},
		{"GET /-/history?prefix=conf", "", "", 200},
		{"GET /-/history-states?prefix=conf&at=10m", "", "", 200},
		{"DELETE /-/history/config", "", "", 200},
		{"DELETE /-/history-prefixes?prefix=conf", "", "", 200},
		{"GET /-/tokens", "", "", 200},
		{"POST /-/tokens?name=shop&db=1", "", "", 409},
		{"PUT /-/tokens?name=shop&max-size=1GiB", "", "", 404},
		{"DELETE /-/tokens?name=shop", "", "", 404},
		{"GET /-/hot-keys", "", "", 200},
		{"GET /-/digest", "", "", 200},
		{"GET /", "", "", 200},
		{"OPTIONS /", "", "", 200},
		{"GET /-/", "", "", 200},
		{"GET /-/openapi.json", "", "", 200},
		{"GET /-/healthy", "", "", 200},
		{"GET /-/ready", "", "", 200},
		{"GET /-/metrics", "", "", 200},
		{"GET /-/events?follow=0", "", "", 200},
		{"GET /-/log-level", "", "", 200},
		{"PUT /-/log-level", "text/plain", "info", 204},
		{"GET /-/debug/pprof/profile?seconds=1", "", "", 200},
		{"GET /-/debug/pprof/heap", "", "", 200},
		{"GET /-/debug/pprof/allocs", "", "", 200},
		{"GET /-/debug/pprof/goroutine", "", "", 200},
		{"GET /-/debug/pprof/goroutineleak", "", "", 200},
		{"GET /-/backup", "", "", 200},
		{"POST /-/restore?dry-run=1", "application/octet-stream", string(backup), 200},
		{"POST /-/repair?accept-loss=1", "", "", 409},
		{"POST /-/leave", "", "", 409},
		{"POST /-/drain", "", "", 202},
		{"GET /-/ready", "", "", 503},
		{"POST /-/undrain", "", "", 202},
	} {
		answer, body := send(t, request(t, url, row.what, row.contentType, row.body))
		if answer.StatusCode != row.status {
			t.Errorf("%s: got %d %s, want %d", row.what, answer.StatusCode, body, row.status)
			continue
		}
		r := request(t, url, row.what, row.contentType, row.body)
		route, parameters, err := router.FindRoute(r)
		if err != nil {
			t.Errorf("%s: the document has no such request: %v", row.what, err)
			continue
		}
		asked[route.Operation.OperationID] = true
		sent := &openapi3filter.RequestValidationInput{Request: r, PathParams: parameters, Route: route, Options: &options}
		if err := openapi3filter.ValidateRequest(t.Context(), sent); err != nil {
			t.Errorf("%s: the document does not allow this request: %v", row.what, err)
		}
		if err := openapi3filter.ValidateResponse(t.Context(), &openapi3filter.ResponseValidationInput{
			RequestValidationInput: sent, Status: answer.StatusCode, Header: answer.Header, Body: answer.Body, Options: &options,
		}); err != nil {
			t.Errorf("%s: the document does not have this answer: %v", row.what, err)
		}
	}
	for path, item := range document.Paths.Map() {
		for method, operation := range item.Operations() {
			if method != http.MethodHead && !asked[operation.OperationID] {
				t.Errorf("nothing was asked of %s %s; add a request for it", method, path)
			}
		}
	}
}

//go:build e2e || system

package programs

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
)

// request returns one as a client sends it: its method and path, and a body if that is not empty.
func request(t *testing.T, url, what, contentType, body string) *http.Request {
	method, path, _ := strings.Cut(what, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if contentType != "" {
		r.Header.Set("Content-Type", contentType)
	}
	return r
}

// send sends r and returns the answer with its body, which can be read twice.
func send(t *testing.T, r *http.Request) (*http.Response, []byte) {
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	answer.Body = io.NopCloser(bytes.NewReader(body))
	return answer, body
}

package nodetest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// Request sends an HTTP request with a token. The caller closes the body.
func (r *Running) Request(t testing.TB, text, method, target, body string, header ...string) *http.Response {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+r.node.Address(), strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.URL.Opaque = target // sent as it is
	request.Header.Set("Authorization", "Bearer "+text)
	for pair := range slices.Chunk(header, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		t.Fatalf("%s %s: %v", method, target, err)
	}
	return response
}

// AskAs returns the status and the body of a response. It reads a watch up to the end of the current
// state, and the web UI's stream up to its first update.
func (r *Running) AskAs(t testing.TB, text, method, target, body string) string {
	t.Helper()
	response := r.Request(t, text, method, target, body, "Last-Event-ID", "0")
	defer response.Body.Close()
	answer := fmt.Sprint(response.StatusCode, " ")
	for in := bufio.NewReader(response.Body); ; {
		line, err := in.ReadString('\n')
		answer += line
		if err != nil && err != io.EOF {
			t.Fatalf("%s %s: %v", method, target, err)
		}
		isLast := strings.Contains(line, `"complete"`) || strings.Contains(line, `"build"`)
		if err != nil || strings.HasPrefix(line, "data: ") && isLast {
			return answer
		}
	}
}

// AdminClient returns a client of this node with AdminToken.
func (r *Running) AdminClient(t testing.TB) *client.Client {
	c, err := client.New(client.Config{Servers: []string{r.node.Address()}, Token: AdminToken})
	cluster.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

// CreateToken creates a write token. attributes has the form of a token file.
func (r *Running) CreateToken(t testing.TB, name, attributes string) client.CreatedToken {
	t.Helper()
	options := client.TokenOptions{Attributes: make(map[string]string)}
	for word := range strings.FieldsSeq(attributes) {
		attribute, value, _ := strings.Cut(word, "=")
		options.Attributes[attribute] = value
	}
	created, err := r.AdminClient(t).CreateToken(t.Context(), name, options)
	cluster.Must(t, err)
	return created
}

// RevokeToken revokes a stored token.
func (r *Running) RevokeToken(t testing.TB, name string) client.RevokedToken {
	t.Helper()
	revoked, err := r.AdminClient(t).RevokeToken(t.Context(), name, "")
	cluster.Must(t, err)
	return revoked
}

// WantStatus sends a request of the form "METHOD TARGET [BODY]", and returns the response.
func (r *Running) WantStatus(t testing.TB, text, request string, status int) string {
	t.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	got := r.AskAs(t, text, words[0], words[1], words[2])
	if !strings.HasPrefix(got, fmt.Sprint(status)) {
		t.Errorf("%s at %s: got %.300s, want %d", request, r.node.Name(), got, status)
	}
	return got
}

// AwaitStatus repeats a request of the form "METHOD TARGET" until it gets the given status.
func (r *Running) AwaitStatus(t testing.TB, text, request string, status int) {
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	Await(t, request, func() bool {
		return strings.HasPrefix(r.AskAs(t, text, method, target, ""), fmt.Sprint(status))
	})
}

// MembersAs returns the response to GET /-/members for a token.
func (r *Running) MembersAs(t *testing.T, text string) (m client.Members) {
	t.Helper()
	response := r.Request(t, text, "GET", "/-/members", "")
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&m); err != nil {
		t.Fatal(err)
	}
	return m
}

// WantResponse checks the status of a request such as "PUT /key value", and that its body contains the rest of
// want.
func (r *Running) WantResponse(t *testing.T, token, request, want string) {
	t.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	status, text, _ := strings.Cut(want, " ")
	got := r.AskAs(t, token, parts[0], parts[1], parts[2])
	if body, ok := strings.CutPrefix(got, status); !ok || !strings.Contains(body, text) {
		t.Errorf("%s: got %.600s, want %s", request, got, want)
	}
}

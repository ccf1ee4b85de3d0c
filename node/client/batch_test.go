package client_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
)

// batchServer responds to a batch with the result of each for every key, and to other requests with
// 201. It records the requests.
type batchServer struct {
	got    []string
	answer map[string]string
}

func (s *batchServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/-/batch" {
		s.got = append(s.got, r.Method+" "+r.URL.Path)
		w.WriteHeader(map[string]int{"PUT": 201, "DELETE": 204, "GET": 200}[r.Method])
		return
	}
	var lines []json.RawMessage
	if err := json.NewDecoder(r.Body).Decode(&lines); err != nil {
		panic(err)
	}
	var answers []string
	for _, line := range lines {
		s.got = append(s.got, string(line))
		var o struct{ Get, Put, Delete string }
		if err := json.Unmarshal(line, &o); err != nil {
			panic(err)
		}
		answer, known := s.answer[o.Get+o.Put+o.Delete]
		if !known {
			answer = `{"status":201,"snakes-acks":"2/3; missing=c","etag":"\"1.0.1.1\""}`
		}
		answers = append(answers, answer)
	}
	fmt.Fprintf(w, "[%s]", strings.Join(answers, ","))
}

func TestBatchResultsMatchSingleCalls(t *testing.T) {
	s := &batchServer{answer: map[string]string{
		"text": `{"status":200,"type":"a/b","value":"some value"}`, "bytes": `{"status":200,"base64":"AP8="}`,
		"none": `{"status":404,"error":{"type":"urn:snakes:error:not-found","title":"Not found"}}`,
		"much": `{"status":413,"error":{"type":"urn:snakes:error:too-large"}}`,
	}}
	c := newClient(t, serve(t, s.ServeHTTP))
	large := bytes.Repeat([]byte("x"), 100_000)
	results, err := c.Batch(t.Context(), []client.Operation{
		{Method: "PUT", Key: "a", Value: client.Value{Data: []byte("v"), ContentType: "a/b", TTL: time.Minute}, Level: client.Quorum},
		{Method: "PUT", Key: "b", Value: client.Value{Data: []byte{0, 255}}, Condition: client.Condition{Absent: true}},
		{Method: "PUT", Key: "c"},
		{Method: "DELETE", Key: "d", Condition: client.Condition{ETag: "1.0.1.1"}, Level: client.One},
		{Key: "text", Level: client.All},
		{Key: "bytes"},
		{Key: "none"},
		{Key: "much"},
		{Method: "PUT", Key: "large", Value: client.Value{Data: large}},
		{Method: "GET", Key: "text"},
		{Key: "none"},
		{Method: "POST", Key: "e"},
		{},
	})
	want := []string{
		`{"put":"a","type":"a/b","value":"v","w":"quorum","ttl":"1m0s"}`, `{"put":"b","base64":"AP8=","if-none-match":"*"}`, `{"put":"c","value":""}`,
		`{"delete":"d","w":"one","if-match":"\"1.0.1.1\""}`, `{"get":"text","r":"all"}`, `{"get":"bytes"}`, `{"get":"none"}`, `{"get":"much"}`, "GET /much",
		"PUT /large", `{"get":"text"}`, `{"get":"none"}`,
	}
	if diff := cmp.Diff(want, s.got); diff != "" {
		t.Errorf("what was sent (-want +got):\n%s", diff)
	}
	if r := results[0].Receipt; r.ETag != `"1.0.1.1"` || r.Acks != 2 || r.N != 3 || !slices.Equal(r.Missing, []string{"c"}) || r.Node != "a" {
		t.Errorf("got receipt %+v", r)
	}
	if v := results[4].Value; string(v.Data) != "some value" || v.ContentType != "a/b" || string(results[5].Value.Data) != "\x00\xff" {
		t.Errorf("got values %q and %q", v.Data, results[5].Value.Data)
	}
	for i, r := range results {
		want := map[int]error{6: client.ErrNotFound, 10: client.ErrNotFound, 11: client.ErrBadRequest, 12: client.ErrBadRequest}[i]
		if !errors.Is(r.Err, want) {
			t.Errorf("operation %d: got %v, want %v", i, r.Err, want)
		}
	}
	if !errors.Is(err, client.ErrBadRequest) || err != results[11].Err {
		t.Errorf("got %v, want the first error that is one", err)
	}
}

// Operations that a node skipped are executed later, in their original order.
func TestBatchRetriesSkippedOperationsInOrder(t *testing.T) {
	const late = `{"status":503,"error":{"type":"urn:snakes:error:overloaded","written":false}}`
	const full = `{"status":413,"error":{"type":"urn:snakes:error:too-large"}}`
	first := &batchServer{answer: map[string]string{"b": late, "c": late, "full": full}}
	next := &batchServer{answer: map[string]string{"b": `{"status":204}`, "c": `{"status":204}`}}
	c := newClient(t, serve(t, first.ServeHTTP), serve(t, next.ServeHTTP))
	results, err := c.Batch(t.Context(), []client.Operation{
		{Method: "PUT", Key: "a"},
		{Method: "DELETE", Key: "b"},
		{Key: "full"},
		{Method: "DELETE", Key: "c", Condition: client.Condition{ETag: "1.0.1.1"}},
		{Method: "DELETE", Key: "full"},
	})
	if err != nil {
		t.Errorf("got %v, %v", results, err)
	}
	if diff := cmp.Diff([]string{"GET /full", "DELETE /full"}, first.got[5:]); diff != "" {
		t.Errorf("after the batch (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{`{"delete":"b"}`, `{"delete":"c","if-match":"\"1.0.1.1\""}`}, next.got); diff != "" {
		t.Errorf("at the next server (-want +got):\n%s", diff)
	}
}

func TestBatchSplitsManyOperations(t *testing.T) {
	var sizes []int
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		var lines []json.RawMessage
		if err := json.NewDecoder(r.Body).Decode(&lines); err != nil || r.ContentLength > client.MaxBatchBytes {
			t.Errorf("got a batch of %d bytes, %v", r.ContentLength, err)
		}
		sizes = append(sizes, len(lines))
		fmt.Fprintf(w, "[%s]", strings.TrimSuffix(strings.Repeat(`{"status":201},`, len(lines)), ","))
	})
	operations := make([]client.Operation, 2100)
	for i := range operations {
		operations[i] = client.Operation{Method: "PUT", Key: "k"}
		if i >= 2000 {
			operations[i].Value.Data = bytes.Repeat([]byte("x"), 60_000)
		}
	}
	if _, err := newClient(t, url).Batch(t.Context(), operations); err != nil || !slices.Equal(sizes, []int{1000, 1000, 69, 31}) {
		t.Errorf("got batches of %v, %v", sizes, err)
	}
}

func TestBatchFallsBackToSingleRequests(t *testing.T) {
	for _, status := range []int{403, 404} {
		url := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				w.WriteHeader(status)
				return
			}
			fmt.Fprint(w, r.URL.Path)
		})
		results, err := newClient(t, url).Batch(t.Context(), []client.Operation{{Key: "a"}, {Key: "b"}})
		if err != nil || string(results[0].Value.Data)+string(results[1].Value.Data) != "/a/b" {
			t.Errorf("after a %d: got %v, %v", status, results, err)
		}
	}
}

func TestMaxValueAppliesToEachValueOfABatchOrPage(t *testing.T) {
	const values = `"value":"0123456789"`
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprintf(w, `{"keys":[{"key":"a",%s},{"key":"b",%s}]}`, values, values)
			return
		}
		fmt.Fprintf(w, `[{"status":201,"snakes-acks":"3/3"},{"status":200,%s},{"status":200,"value":"0123456789a"}]`, values)
	})
	c := configured(t, client.Config{Servers: []string{url}, MaxValue: 10})
	results, err := c.Batch(t.Context(), []client.Operation{{Method: "PUT", Key: "a"}, {Key: "b"}, {Key: "c"}})
	if results[0].Err != nil || string(results[1].Value.Data) != "0123456789" || !errors.Is(results[2].Err, client.ErrTooLarge) || err != results[2].Err {
		t.Errorf("batch: got %v, %v, want that the last value is too large", results, err)
	}
	if page, err := c.Keys(t.Context(), client.Span{Values: true}, client.Default); err != nil || len(page.Keys) != 2 {
		t.Errorf("page: got %v, %v", page.Keys, err)
	}
}

// A batch that an overloaded node rejects fails over to the next server, if there is one.
func TestBatchFailsOverFromAnOverloadedNode(t *testing.T) {
	full := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Snakes-Node", "full")
		problem(w, http.StatusServiceUnavailable, `{"type":"urn:snakes:error:overloaded","written":false}`)
	}
	next := &batchServer{answer: map[string]string{"a": `{"status":204}`, "b": `{"status":204}`}}
	c := newClient(t, serve(t, full), serve(t, full), serve(t, next.ServeHTTP))
	condition := client.Condition{ETag: "1.0.1.1"}
	if _, err := c.Batch(t.Context(), []client.Operation{{Method: "DELETE", Key: "a", Condition: condition}, {Method: "DELETE", Key: "b"}}); err != nil || len(next.got) != 2 {
		t.Errorf("got %v, and the third server %q", err, next.got)
	}
}

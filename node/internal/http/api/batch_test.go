package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/dbtest"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// outcome is a result with the fields that tests check.
type outcome struct {
	Key    string  `json:"key"`
	Status int     `json:"status"`
	ETag   string  `json:"etag"`
	Acks   string  `json:"snakes-acks"`
	Type   string  `json:"type"`
	Value  *string `json:"value"`
	Base64 []byte  `json:"base64"`
	Error  struct {
		Type string `json:"type"`
	} `json:"error"`
}

func (r outcome) String() string {
	text := fmt.Sprint(r.Status)
	if code, found := strings.CutPrefix(r.Error.Type, "urn:snakes:error:"); found {
		text += " " + code
	}
	if r.Value != nil {
		text += " " + r.Type + " " + *r.Value
	}
	if r.Base64 != nil {
		text += fmt.Sprintf(" %s %x", r.Type, r.Base64)
	}
	return text
}

// results parses the response to a batch.
func results(t *testing.T, text string) (all []outcome) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return all
}

func TestEachOperationOfABatchIsAnsweredAsIfItCameAlone(t *testing.T) {
	config, coordinator := fakes()
	config.MaxValue = 10
	coordinator.current = replication.Meta{Version: someVersion(7)}
	n := start(t, config)
	tag := strings.Trim(formatETag(someVersion(7)), `"`)
	for _, row := range []struct{ operation, want string }{
		{`{"put":"foo","value":"bar"}`, "201"},
		{`{"put":"foo","value":""}`, "201"},
		{`{"put":"foo","base64":"AP8="}`, "201"},
		{`{"put":"foo","value":"bar","w":2}`, "201"},
		{`{"put":"foo","value":"bar","w":"all"}`, "201"},
		{`{"put":"foo","value":"bar","w":""}`, "400 bad-parameter"},
		{`{"put":"foo","value":"bar","w":0}`, "400 bad-parameter"},
		{`{"put":"foo","value":"bar","w":1.5}`, "400 bad-parameter"},
		{`{"put":"foo","value":"bar","r":1}`, "400 bad-parameter"},
		{`{"put":"foo","value":"bar","ttl":"30m"}`, "201"},
		{`{"put":"foo","value":"bar","ttl":90}`, "201"},
		{`{"put":"foo","value":"bar","ttl":"soon"}`, "400 bad-parameter"},
		{`{"put":"foo","value":"bar","type":"a/b"}`, "201"},
		{`{"put":"foo","value":"bar","type":"nonsense"}`, "400 bad-header"},
		{`{"put":"foo","value":"bar","if-match":"` + tag + `"}`, "201"},
		{`{"put":"foo","value":"bar","if-match":"1.0.1.1"}`, "412 precondition-failed"},
		{`{"put":"foo","value":"bar","if-none-match":"*"}`, "412 precondition-failed"},
		{`{"put":"foo","value":"bar","if-match":""}`, "400 bad-header"},
		{`{"put":"foo","value":"0123456789a"}`, "413 too-large"},
		{`{"put":"a//b","value":"bar"}`, "400 bad-key"},
		{`{"put":"foo?w=1","value":"bar"}`, "400 bad-key"},
		{`{"put":"-/log-level","value":"debug"}`, "400 bad-key"},
		{`{"put":"","value":"bar"}`, "400 bad-key"},
		{`{"delete":"foo"}`, "204"},
		{`{"delete":"foo","w":1,"if-match":"1.0.1.1"}`, "412 precondition-failed"},
		{`{"delete":"-/members/` + idB + `"}`, "400 bad-key"},
		{`{"get":"foo"}`, "200 image/png some value"},
		{`{"get":"foo","r":"quorum","seen":"` + tag + `"}`, "200 image/png some value"},
		{`{"get":"foo","seen":"x"}`, "400 bad-parameter"},
		{`{"get":"foo","if-none-match":"` + tag + `"}`, "304"},
		{`{"get":"foo","if-match":"1.0.1.1"}`, "412 precondition-failed"},
		{`{"get":"nope"}`, "404 not-found"},
	} {
		a := n.Request("POST", "/-/batch", "["+row.operation+`,{"get":"nope"}]`)
		if a.StatusCode != 200 || a.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s: got %d %s", row.operation, a.StatusCode, a.Text)
			continue
		}
		got := results(t, a.Text)
		if len(got) != 2 || got[0].String() != row.want || got[1].String() != "404 not-found" {
			t.Errorf("%s: got %v, want %s and 404", row.operation, got, row.want)
		}
		if strings.HasPrefix(row.want, "2") && (got[0].ETag != formatETag(someVersion(7)) || got[0].Acks == "") {
			t.Errorf("%s: got ETag %s and acks %s", row.operation, got[0].ETag, got[0].Acks)
		}
	}
	coordinator.get = func(string, replication.Level) (replication.Record, replication.Receipt, error) {
		return replication.Record{Version: someVersion(1), ContentType: "a/b", Value: []byte("\x00\xff")}, replication.Receipt{Acks: 1, N: 1}, nil
	}
	if got := results(t, n.Request("POST", "/-/batch", `{"get":"foo"}`).Text)[0].String(); got != "200 a/b 00ff" {
		t.Errorf("a value of bytes: got %s", got)
	}
}

func TestABatchThatMakesNoSenseDoesNothing(t *testing.T) {
	config, coordinator := fakes()
	coordinator.put = func(string, []byte, string, replication.Level) (replication.Receipt, error) {
		t.Error("something was written")
		return replication.Receipt{}, nil
	}
	n := start(t, config)
	good := `{"put":"foo","value":"bar"}`
	for body, status := range map[string]int{
		"[" + good: 400, "[" + good + "]x": 400, "[" + good + "]]": 400, "[" + good + `,{"put":"foo","valeu":"bar"}]`: 400, "[" + good + `,{"put":"foo"}]`: 400,
		"[" + good + `,{"put":"foo","value":"bar","base64":"AA=="}]`: 400, "[" + good + `,{"put":"foo","base64":"?"}]`: 400, "[" + good + ",{}]": 400,
		"[" + good + `,{"get":"foo","delete":"foo"}]`: 400, "[" + good + `,{"get":"foo","value":""}]`: 400, "[" + good + ",1]": 400, "[" + good + ",[]]": 400,
		"foo=bar": 400, good + "x": 400, good + "]": 400, "[" + good + `,{"put":"foo","value":"` + "\xff" + `"}]`: 400, "[" + good + ",null]": 400,
		"[" + strings.Repeat(good+",", client.MaxBatch) + good + "]": 413,
	} {
		a := n.Request("POST", "/-/batch", body)
		if a.StatusCode != status || !strings.Contains(a.Text, "No operation was executed") {
			t.Errorf("%.80s: got %d %s, want %d", body, a.StatusCode, a.Text, status)
		}
	}
	for body, want := range map[string]string{
		`[{"get":"a"},{"put":"foo","value":5}]`: "Operation 2 of the batch is invalid: value must be a string, not a number.",
		`["foo"]`:                               "Operation 1 of the batch is invalid: expected an object, not a string.",
		`[{"get":"a"`:                           "Operation 1 of the batch is invalid: the JSON is truncated.",
		`[{"gte":"a"}]`:                         `Operation 1 of the batch is invalid: unknown field "gte".`,
		`{"get":"a"} 5`:                         "Operation 2 of the batch is invalid: expected an object, not a number.",
		`[{"get":"a"}`:                          "Operation 2 of the batch is invalid: the JSON is truncated.",
		`[{"put":"a","base64":"!"}]`:            "Operation 1 of the batch is invalid: base64: illegal base64 data",
		`[{"put":"a","base64":["x"]}]`:          "Operation 1 of the batch is invalid: base64 must be a string, not an array.",
		`[{"put":"a","ttl":true}]`:              "Operation 1 of the batch is invalid: ttl: expected a string or a number.",
	} {
		if detail, _ := n.Request("POST", "/-/batch", body).Problem(t)["detail"].(string); !strings.HasPrefix(detail, want) {
			t.Errorf("%s: got %q, want %q", body, detail, want)
		}
	}
	for _, body := range []string{"[]", " [ ] ", "\n"} {
		if a := n.Request("POST", "/-/batch", body); a.StatusCode != 200 || a.Text != "[]\n" {
			t.Errorf("%q: got %d %s, want no results", body, a.StatusCode, a.Text)
		}
	}
}

func TestOperationsOnOneKeyAreDoneInTheirOrder(t *testing.T) {
	config, coordinator := fakes()
	var mu sync.Mutex
	values := make(map[string][]string)
	coordinator.put = func(key string, value []byte, _ string, _ replication.Level) (replication.Receipt, error) {
		time.Sleep(time.Duration(len(value)%3) * time.Millisecond)
		mu.Lock()
		defer mu.Unlock()
		values[key] = append(values[key], string(value))
		return replication.Receipt{Acks: 1, N: 1}, nil
	}
	n := start(t, config)
	var lines strings.Builder // JSON lines instead of an array
	for i := range 300 {
		fmt.Fprintf(&lines, `{"put":"k%d","value":"%s"}`+"\n", i%7, strings.Repeat("x", i/7))
	}
	if got := results(t, n.Request("POST", "/-/batch", lines.String()).Text); len(got) != 300 || got[299].Key != "k5" {
		t.Errorf("got %d results, the last %v", len(got), got[len(got)-1])
	}
	for key, got := range values {
		if !slices.IsSortedFunc(got, func(a, b string) int { return len(a) - len(b) }) || len(got) < 42 {
			t.Errorf("%s: got %d values, or not in their order", key, len(got))
		}
	}
}

// The operations that are not plain writes, or that fail early, must not hold the others back.
func TestThePlainWritesOfABatchShareOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, _ := fakes()
		n := dbtest.NewNode(t)
		config.Coordinator = slowStart{n.Node}
		config.Limits.Writes = backpressure.NewRequestLimiter(1000, 1<<30)
		var rounds []int
		n.Memory().BeforeApply = func(records []replication.Record) { rounds = append(rounds, len(records)) }
		batch := `{"get":"a"}{"delete":"b"}{"put":"c","value":"","ttl":"invalid"}{"delete":"d","if-match":"\"1.0.1.1\""}`
		for i := range 99 {
			batch += fmt.Sprintf(`{"put":"k%d","value":"%s"}`, i, strings.Repeat("v", i))
		}
		began := time.Now()
		w := patient{httptest.NewRecorder()}
		newSite(config).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/-/batch", strings.NewReader(batch)))
		if took := time.Since(began); !slices.Equal(rounds, []int{100}) || took != 98*time.Microsecond {
			t.Errorf("stored %v records in %v, want 100 as soon as the last has started: %s", rounds, took, w.Body)
		}
	})
}

// slowStart delays each write by a microsecond for each byte of its value.
type slowStart struct{ access.Backend }

func (s slowStart) Write(ctx context.Context, w replication.Write) (replication.Receipt, error) {
	time.Sleep(time.Duration(len(w.Value)) * time.Microsecond)
	return s.Backend.Write(ctx, w)
}

func TestEachOperationOfABatchNeedsItsRole(t *testing.T) {
	set, err := token.Parse([]byte("read the-token-that-reads\nwrite the-token-that-writes\n"))
	if err != nil {
		t.Fatal(err)
	}
	config, _ := fakes()
	config.LookupToken = set.Lookup
	n := start(t, config)
	const batch = `[{"get":"foo"},{"put":"foo","value":"x"},{"delete":"foo"}]`
	for shown, want := range map[string]string{
		"the-token-that-reads": "[200 image/png some value 403 forbidden 403 forbidden]", "the-token-that-writes": "[200 image/png some value 201 204]",
	} {
		if got := fmt.Sprint(results(t, n.Request("POST", "/-/batch", batch, "Authorization", "Bearer "+shown).Text)); got != want {
			t.Errorf("with %s: got %s, want %s", shown, got, want)
		}
	}
	if a := n.Request("POST", "/-/batch", batch); a.StatusCode != 401 {
		t.Errorf("without a token: got %d, want 401", a.StatusCode)
	}
}

// A client fails over to another server only if nothing was executed.
func TestABatchOfWhichNothingCanBeDoneIsRefusedWhole(t *testing.T) {
	config, coordinator := fakes()
	n := start(t, config)
	const batch = `[{"put":"foo","value":"x"},{"get":"bar"}]`
	for _, row := range []struct {
		put, get error
		status   int
		code     string
	}{
		{replication.ErrClosed, replication.ErrClosed, 503, "not-ready"},
		{&replication.QuorumError{Op: "put", Written: replication.WrittenNo}, replication.ErrBehind, 503, "quorum"},
		{&replication.QuorumError{Op: "put", Written: replication.WrittenUnknown}, replication.ErrClosed, 200, ""},
		{context.DeadlineExceeded, replication.ErrClosed, 200, ""},
		{replication.ErrClosed, context.DeadlineExceeded, 503, "not-ready"},
		{replication.ErrClosed, replication.ErrNotFound, 200, ""},
		{replication.ErrDiskFull, replication.ErrDiskFull, 200, ""},
	} {
		coordinator.put = func(string, []byte, string, replication.Level) (replication.Receipt, error) {
			return replication.Receipt{}, row.put
		}
		coordinator.get = func(string, replication.Level) (replication.Record, replication.Receipt, error) {
			return replication.Record{}, replication.Receipt{}, row.get
		}
		if a := n.Request("POST", "/-/batch", batch); a.StatusCode != row.status || a.Code(t) != row.code {
			t.Errorf("%v, %v: got %d %s, want %d %s", row.put, row.get, a.StatusCode, a.Text, row.status, row.code)
		}
	}
}

func TestABatchTakesNoMoreMemoryThanThereIs(t *testing.T) {
	webtest.Parallel(t)
	config, coordinator := fakes()
	value := bytes.Repeat([]byte("x"), 1<<20)
	config.Store.(*fakeStore).size = int64(len(value))
	config.Limits = budget.Budget{Bodies: 3 << 20, Queue: 64 << 20}.NewLimits(64 << 20)
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		if key == "panics" {
			panic("as if something was wrong")
		}
		return replication.Record{Version: someVersion(1), ContentType: "a/b", Value: value}, replication.Receipt{Acks: 1, N: 1}, nil
	}
	api := New(config.Config)
	n := startAPI(t, config, api)
	count := make(map[int]int)
	var gets strings.Builder
	for i := range 10 {
		fmt.Fprintf(&gets, `{"get":"k%d"}`, i)
	}
	for _, r := range results(t, n.Request("POST", "/-/batch", gets.String()).Text) {
		count[r.Status]++
	}
	if want := fmt.Sprint(map[int]int{200: 3, 413: 6, 503: 1}); fmt.Sprint(count) != want {
		t.Errorf("ten values of 1 MiB, with memory for three: got %v, want %v", count, want)
	}
	if got := results(t, n.Request("POST", "/-/batch", `{"get":"panics"}{"get":"foo"}`).Text); got[0].String() != "500 internal" || got[1].Status != 200 {
		t.Errorf("a handler that panics: got %.40s", got)
	}
	for i := range 2 { // all memory was released
		if a := n.Request("GET", "/foo", ""); a.StatusCode != 200 {
			t.Errorf("%d: got %d", i, a.StatusCode)
		}
	}
	if err := api.Limits.Responses.Acquire(context.Background(), 3<<20); err != nil {
		t.Error("there is less memory than before")
	}
}

// A batch that gets and then deletes a value must not lose it if the get exceeds the limit. The
// client can then get the value separately.
func TestWhatFollowsOnAKeyIsNotDoneBeforeItsTurn(t *testing.T) {
	config, coordinator := fakes()
	config.Store.(*fakeStore).size = client.MaxBatchBytes / 4
	var mu sync.Mutex
	var deleted []string
	coordinator.delete = func(key string, _ replication.Level) (replication.Receipt, error) {
		mu.Lock()
		defer mu.Unlock()
		deleted = append(deleted, key)
		return replication.Receipt{}, nil
	}
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		if key == "b" {
			return replication.Record{}, replication.Receipt{}, errkind.ErrOverloaded
		}
		return replication.Record{Version: someVersion(1), Value: []byte("v")}, replication.Receipt{}, nil
	}
	var batch strings.Builder
	for _, key := range []string{"a", "b", "c", "d", "e"} {
		fmt.Fprintf(&batch, `{"get":"%s"}{"delete":"%s"}`, key, key)
	}
	got := results(t, start(t, config).Request("POST", "/-/batch", batch.String()).Text)
	for i, want := range []int{200, 204, 503, 503, 200, 204, 200, 204, 413, 413} {
		if got[i].Status != want {
			t.Errorf("operation %d: got %v, want %d", i, got[i], want)
		}
	}
	if slices.Sort(deleted); !slices.Equal(deleted, []string{"a", "c", "d"}) {
		t.Errorf("deleted %q, want a, c and d", deleted)
	}
}

// An operation that starts late could overwrite writes that were made after the client timed out.
func TestNothingOfABatchIsBegunLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, coordinator := fakes()
		ctx, leave := context.WithCancel(t.Context())
		begun := 0
		coordinator.put = func(string, []byte, string, replication.Level) (replication.Receipt, error) {
			begun++
			time.Sleep(4 * time.Second)
			if begun == 5 {
				leave()
			}
			return replication.Receipt{Acks: 1, N: 1}, nil
		}
		handler := newSite(config)
		post := func() *httptest.ResponseRecorder {
			w := patient{httptest.NewRecorder()}
			body := strings.NewReader(strings.Repeat(`{"put":"foo","value":"x"}`, 5))
			handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/-/batch", body))
			return w.ResponseRecorder
		}
		text := post().Body.String()
		if got := fmt.Sprint(results(t, text)); got != "[201 201 201 503 overloaded 503 overloaded]" || strings.Count(text, `"written":false`) != 2 {
			t.Errorf("a slow batch: got %s", text)
		}
		if post(); begun != 5 {
			t.Errorf("%d operations were begun after the client had left, want none", begun-5)
		}
	})
}

// patient is a client that reads the whole response.
type patient struct{ *httptest.ResponseRecorder }

func (patient) SetWriteDeadline(time.Time) error { return nil }

// Any input must either be rejected or yield one result per operation.
func FuzzBatch(f *testing.F) {
	for _, seed := range []string{
		`[{"put":"foo","value":"bar","w":2,"ttl":"30m","type":"a/b","if-none-match":"*"},{"get":"foo","r":"1","seen":"1.0.1.1"},{"delete":"foo","if-match":"x"}]`,
		`{"put":"a?b","base64":"AP8="}` + "\n" + `{"get":"-/x"}`, "[]", "[null]", `{"get":"\ud800"}`,
		`[{"put":"9/n","value":"1"}]`,
	} {
		f.Add([]byte(seed))
	}
	config, _ := fakes()
	config.AnyKeys = true // the fakes cannot create databases
	handler := newSite(config)
	f.Fuzz(func(t *testing.T, body []byte) {
		w := patient{httptest.NewRecorder()}
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/-/batch", strings.NewReader(string(body))))
		var all []outcome
		if w.Code == http.StatusOK && json.Unmarshal(w.Body.Bytes(), &all) != nil || w.Code != http.StatusOK && w.Code/100 != 4 {
			t.Fatalf("got %d %s", w.Code, w.Body)
		}
		for _, r := range all {
			if r.Status < 200 || r.Status >= 500 && r.Status != http.StatusNotImplemented {
				t.Errorf("got %v", r)
			}
		}
	})
}

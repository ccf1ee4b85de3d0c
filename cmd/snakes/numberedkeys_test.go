package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/test/support/cluster"
)

// customerRun is a workload whose keys start with a customer's number, after an optional letter.
type customerRun struct {
	*testing.T
	letter string
	// results has what the tools have reported, without the letter. costs has amounts of work.
	results map[string]string
	costs   map[string]int
}

func (r *customerRun) run(server, input string, args ...string) string {
	r.Helper()
	got := runHere(r.Context(), strings.NewReader(input), append(args, "--server", server)...)
	if got.code != 0 {
		r.Fatalf("%q: got code %d: %s", args, got.code, got.stderr)
	}
	return got.stdout + got.stderr
}

func (r *customerRun) start(name string) string {
	server := startNode(r.T, node.Config{Data: filepath.Join(r.TempDir(), name), Name: name})
	r.run(server, "", "status", "--wait", "ready")
	return server
}

func (r *customerRun) get(url string) string {
	r.Helper()
	response, err := http.Get(url)
	cluster.Must(r.T, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	cluster.Must(r.T, err)
	return string(body)
}

// note records the matches of a pattern in text.
func (r *customerRun) note(name, pattern, text string) {
	matches := strings.Join(regexp.MustCompile(pattern).FindAllString(text, -1), "\n")
	r.results[name] = regexp.MustCompile(`\bc(\d+/)`).ReplaceAllString(matches, "$1")
}

// carts returns an import file with one key for each of the given customers.
func (r *customerRun) carts(first, count int) string {
	var file strings.Builder
	for i := first; i < first+count; i++ {
		fmt.Fprintf(&file, `{"key":"%s%d/cart%d","value":"x"}`+"\n", r.letter, 16+i%9000, i/9000)
	}
	return file.String()
}

func (r *customerRun) observeNode(server string) {
	r.note("metrics", `(?m)^snakes_database_(keys|bytes)\{.*`, r.get(server+"/-/metrics"))
	r.note("status", `(?i)database.*`, r.run(server, "", "status"))
	r.note("export", `.*"value".*`, r.run(server, "", "export", r.letter+"1"))
	for _, page := range []string{"keys", "keys?prefix=" + r.letter + "123/", "databases"} {
		body := r.get(server + "/-/ui/" + page)
		name := strings.Replace(page, "=c", "=", 1)
		r.note(name, `(?i)database \d+|plain keys`, strings.ReplaceAll(body, "#i-database", ""))
		r.costs["bytes of the page "+name] = len(body)
	}
}

// observeBackups takes a backup after each of several customers has left and another has come.
func (r *customerRun) observeBackups(server string) {
	dir := r.TempDir()
	store, err := backupstore.Open(r.Context(), dir, backupstore.Options{})
	cluster.Must(r.T, err)
	defer store.Close()
	var saved backupstore.Saved
	for step := range 3 {
		r.run(server, "", "delete", "--prefix", fmt.Sprint(r.letter, 5000+step, "/"), "--yes")
		r.run(server, "", "put", fmt.Sprint(r.letter, 9500+step, "/cart"), "x")
		stream := strings.NewReader(r.get(server + "/-/backup"))
		saved, err = backupstore.Save(r.Context(), store, stream, backupstore.SaveOptions{Sequence: uint64(1 + step)})
		cluster.Must(r.T, err)
	}
	name, _ := backupstore.ParseName(saved.File)
	protected, err := backupstore.Prune(r.Context(), store, name, 1)
	cluster.Must(r.T, err)
	entries, err := backupstore.Catalog(r.Context(), store)
	cluster.Must(r.T, err)
	r.results["retention"] = fmt.Sprint(len(entries), len(protected), entries[0].Manifest.Groups())

	file := filepath.Join(dir, saved.File)
	verified := runHere(r.Context(), nil, "verify", file)
	table := regexp.MustCompile(` +`).ReplaceAllString(verified.stdout+verified.stderr, " ")
	r.note("verify", `(?m)^(prefix|database|other) .*`, table)
	target := r.start("target")
	var restored struct{ Written, Groups any }
	cluster.Must(r.T, json.Unmarshal([]byte(r.run(target, "", "restore", file, "-o", "json")), &restored))
	r.results["restore"] = fmt.Sprint(restored.Written)
	r.costs["groups of the restore"] = len(restored.Groups.([]any))
	r.costs["syncs of the restore"] = r.count(target, "snakes_journal_sync_duration_seconds_count")
}

// count returns the sum of the series of a metric.
func (r *customerRun) count(server, metric string) (sum int) {
	series := regexp.MustCompile(`(?m)^` + metric + `(?:\{.*\})? (\d+)$`)
	for _, match := range series.FindAllStringSubmatch(r.get(server+"/-/metrics"), -1) {
		var value int
		fmt.Sscan(match[1], &value)
		sum += value
	}
	if sum == 0 {
		r.Fatalf("the metric %s is missing or zero", metric)
	}
	return sum
}

func TestNumberedKeysBehaveLikeOtherPlainKeys(t *testing.T) {
	t.Parallel()
	observe := func(letter string) *customerRun {
		r := &customerRun{t, letter, make(map[string]string), make(map[string]int)}
		server := r.start("source")
		r.run(server, "", "put", "0/session", "x")
		r.run(server, r.carts(0, 10_000), "import", "-")
		r.costs["requests of the import"] = r.count(server, "snakes_http_requests_total")
		r.observeNode(server)
		r.observeBackups(server)
		return r
	}
	numbered := observe("")
	control := observe("c")
	for name, want := range control.results {
		if got := numbered.results[name]; got != want {
			t.Errorf("%s: got %.300q, want %.300q", name, got, want)
		}
	}
	for name, want := range control.costs {
		if got := numbered.costs[name]; got > 2*want {
			t.Errorf("%s: got %d, want about %d", name, got, want)
		}
	}
	if got, want := numbered.results["retention"], "1 0 map[-1:10000 0:1]"; got != want {
		t.Errorf("got the backups, protected backups and counts %s, want %s", got, want)
	}
}

func TestRestoreWaitsWhileTheNodeReportsProgress(t *testing.T) {
	t.Parallel()
	r := &customerRun{T: t}
	source := r.start("source")
	r.run(source, "", "put", "key", "x")
	file := filepath.Join(t.TempDir(), "file.backup")
	r.run(source, "", "backup", file)
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		_, _ = io.Copy(io.Discard, request.Body)
		for range 60 {
			w.WriteHeader(http.StatusProcessing)
			time.Sleep(50 * time.Millisecond) // the whole restore must outlast --timeout
		}
		w.Header().Set("Snakes-Node", "a")
		fmt.Fprint(w, `{"keys":1,"written":1}`)
	}))
	defer slow.Close()
	r.run(slow.URL, "", "restore", file, "--timeout", "2s")
}

func TestRestoreReportsProgressToClientsThatAskForIt(t *testing.T) {
	t.Parallel()
	r := &customerRun{T: t}
	server := r.start("source")
	r.run(server, "", "put", "key", "x")
	backup := r.get(server + "/-/backup")
	for prefer, wantsReports := range map[string]bool{"processing": true, "": false} {
		isReported := false
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
			Got1xxResponse: func(code int, _ textproto.MIMEHeader) error {
				isReported = isReported || code == http.StatusProcessing
				return nil
			},
		})
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, server+"/-/restore", strings.NewReader(backup))
		cluster.Must(t, err)
		request.Header.Set("Expect", "100-continue")
		request.Header.Set("Prefer", prefer)
		response, err := http.DefaultClient.Do(request)
		cluster.Must(t, err)
		response.Body.Close()
		if response.StatusCode != http.StatusOK || isReported != wantsReports {
			t.Errorf("Prefer: %s: got %s, and progress reports: %t", prefer, response.Status, isReported)
		}
	}
}

package api

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestProfilesAreInTheFormatOfPprof(t *testing.T) {
	config, _ := fakes()
	n := start(t, config)
	for path, sampleType := range map[string]string{
		"profile?seconds=1": "cpu", "heap": "inuse_space", "allocs": "alloc_space", "goroutine": "goroutine",
		"goroutineleak": "goroutineleak",
	} {
		a := n.Request("GET", "/-/debug/pprof/"+path, "")
		unzipped, err := gzip.NewReader(strings.NewReader(a.Text))
		if err != nil {
			t.Fatalf("%s: got %d %.100q: %v", path, a.StatusCode, a.Text, err)
		}
		if profile, err := io.ReadAll(unzipped); err != nil || !strings.Contains(string(profile), sampleType) {
			t.Errorf("%s: got %.100q, %v, want samples of %s", path, profile, err, sampleType)
		}
	}
	if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest("GET", "/debug/pprof/heap", nil)); pattern != "" {
		t.Errorf("http.DefaultServeMux serves %s", pattern)
	}
}

func TestACPUProfileIsBoundedAndStopsWhenItsClientLeaves(t *testing.T) {
	const path = "/-/debug/pprof/profile?seconds="
	config, _ := fakes()
	n := start(t, config)
	for _, seconds := range []string{"0", "-1", "301", "1.5"} {
		if got := statusOf(n, "GET "+path+seconds); got != "400 bad-parameter" {
			t.Errorf("%s seconds: got %s, want 400 bad-parameter", seconds, got)
		}
	}
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	statuses := make(chan int, 2)
	for range 2 {
		go func() {
			r, _ := http.NewRequestWithContext(ctx, "GET", "http://"+n.Address+path+"300", nil) // the URL is valid
			if response, err := n.Client.Do(r); err == nil {
				statuses <- response.StatusCode
				_ = response.Body.Close() // only the status matters
			}
		}()
	}
	if got := <-statuses; got != http.StatusConflict {
		t.Fatalf("a concurrent profile: got %d, want 409", got)
	}
	leave()
	for deadline := time.Now().Add(time.Minute); statusOf(n, "GET "+path+"1") != "200"; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the profile continues without its client")
		}
	}
}

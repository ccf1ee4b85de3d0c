package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestTheProbeOfAnImportFailsOver(t *testing.T) {
	for name, fail := range map[string]func(r *http.Request){
		"crashes": func(*http.Request) { panic(http.ErrAbortHandler) },
		"freezes": func(r *http.Request) { <-r.Context().Done() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			failing := fake(t, func(_ http.ResponseWriter, r *http.Request) {
				if r.Method != http.MethodGet {
					_, _ = io.Copy(io.Discard, r.Body)
					fail(r)
				}
			})
			working := fake(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("If-Match") != "" {
					w.Header().Set("Content-Type", "application/problem+json")
					w.WriteHeader(http.StatusPreconditionFailed)
					_, _ = io.WriteString(w, `{"type":"urn:snakes:error:precondition-failed"}`)
				} else {
					w.WriteHeader(http.StatusCreated)
				}
			})
			got := runHere(t.Context(), strings.NewReader(`{"key":"a","value":"1"}`),
				"import", "-", "--timeout", "2s", "--server", failing+","+working)
			if got.code != 0 || !strings.Contains(got.stderr, "imported 1 key") {
				t.Errorf("got %+v", got)
			}
		})
	}
}

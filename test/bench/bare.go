//go:build linux

package main

import (
	"io"
	"net/http"
	"strconv"

	"github.com/gorilla/mux"

	"github.com/protocol7/snakes/cmd/snakes/load"
)

// bareFlag makes this program an HTTP server without a store, at the address that follows.
const bareFlag = "-serve-bare"

// serveBare serves requests until the process is killed. It responds to every GET with a constant
// of 256 bytes. It reads the body of every PUT and responds with 201.
func serveBare(address string) error {
	value := load.Value(baseSize)
	r := mux.NewRouter().SkipClean(true).UseEncodedPath()
	r.HandleFunc("/{key}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.Itoa(len(value)))
		_, _ = w.Write(value) // fails only if the client has disconnected
	}).Methods(http.MethodGet)
	r.HandleFunc("/{key}", func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			return // the client is gone
		}
		w.WriteHeader(http.StatusCreated)
	}).Methods(http.MethodPut)
	return http.ListenAndServe(address, r)
}

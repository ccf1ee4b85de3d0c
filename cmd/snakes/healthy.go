package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newHealthyCommand() *cobra.Command {
	return &cobra.Command{
		Use: "healthy", Short: "Check that a node is alive (for readiness, use 'status -q')",
		Long: `Runs a liveness check, for container runtimes and other supervisors that restart unhealthy nodes. It prints nothing and
exits with 0 if the node at --server responds, or with 5 if it does not respond in time.

A node that is loading its data or waiting for other members counts as healthy, because a restart would only make it start
over. To check whether a node is ready for requests, use 'snakes status -q'.

This command sends no token and accepts any TLS certificate.`,
		Example: "  snakes healthy || echo not responding",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return r.probe(cmd.Context(), "/-/healthy", &tls.Config{InsecureSkipVerify: true})
		},
	}
}

// probe asks a node at --server how it is, without a token, and returns the exit code for that.
// config is for servers that the user named with https. If plain HTTP is not accepted, probe asks
// again by TLS and takes any certificate, because neither request nor answer is secret.
func (r *remoteCommands) probe(ctx context.Context, path string, config *tls.Config) error {
	servers, source := r.serversFlag()
	named := &http.Transport{TLSClientConfig: config}
	fallback := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer named.CloseIdleConnections()
	defer fallback.CloseIdleConnections()
	c, err := client.New(client.Config{Servers: servers, HTTPClient: &http.Client{Transport: tlsFallback{named, fallback}}})
	if err != nil {
		return &usageError{fmt.Sprintf("%s: %v", source, err), ""}
	}
	if err := r.checkTimeout(); err != nil {
		return err
	}
	limited, cancel := r.withTimeout(ctx)
	defer cancel()
	_, err = c.Raw(limited, path)
	if err != nil && ctx.Err() != nil {
		return errInterrupted
	}
	return exitSilently(err)
}

// tlsFallback sends a GET again by TLS if the server does not accept plain HTTP. So one command
// line for health checks works for all nodes.
type tlsFallback struct{ named, fallback *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t tlsFallback) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.named.RoundTrip(r)
	if err != nil || response.StatusCode != http.StatusBadRequest || r.URL.Scheme != "http" {
		return response, err
	}
	_ = response.Body.Close() // it says to use TLS
	again := r.Clone(r.Context())
	again.URL.Scheme = "https"
	return t.fallback.RoundTrip(again)
}

// Package http groups the HTTP server, the API and the web UI.
//
// It may import the groups frontend, memory, database, service, health and redis.
package http

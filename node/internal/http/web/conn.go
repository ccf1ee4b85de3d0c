package web

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
)

// connState is the state that the requests of one connection share.
type connState struct {
	tracked *clientconn.Tracked

	findSenderOnce sync.Once // guards sender
	sender         Sender
}

// connStateKey is the key of the *connState in the context of a request.
type connStateKey struct{}

// withConnState implements http.Server.ConnContext.
func withConnState(ctx context.Context, c net.Conn) context.Context {
	if tracked := clientconn.TrackedOf(c); tracked != nil {
		return context.WithValue(ctx, connStateKey{}, &connState{tracked: tracked})
	}
	return ctx
}

// connOf returns the connection of r, or nil if no limiter tracks it.
func connOf(r *http.Request) *clientconn.Tracked {
	if state, ok := r.Context().Value(connStateKey{}).(*connState); ok {
		return state.tracked
	}
	return nil
}

// trackState marks a connection as working or waiting when its state in net/http changes.
func trackState(c net.Conn, s http.ConnState) {
	switch s {
	case http.StateActive:
		clientconn.TrackedOf(c).SetWorking()
	case http.StateIdle:
		clientconn.TrackedOf(c).SetWaiting(time.Now())
	}
}

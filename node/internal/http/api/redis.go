package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/node/internal/redis/redisjson"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// workerCost is the memory of a waiting command with a small body, in watches.
const workerCost = 2

// redisServer runs Redis commands. Package redis documents its methods.
type redisServer interface {
	BodyLimits() (size int64, memory *backpressure.Limiter)
	ServeRequest(r *redisjson.Request) error
}

// commandReply describes the JSON of a redisjson.Result.
type commandReply struct {
	Result  any    `json:"result,omitempty"`
	Error   string `json:"error,omitempty"`
	Written any    `json:"written,omitempty"`
}

var outcomeStatuses = [...]int{
	redisjson.Succeeded:   http.StatusOK,
	redisjson.Invalid:     http.StatusBadRequest,
	redisjson.Unserved:    http.StatusBadRequest,
	redisjson.NoSpace:     http.StatusInsufficientStorage,
	redisjson.Failed:      http.StatusServiceUnavailable,
	redisjson.Overloaded:  http.StatusServiceUnavailable,
	redisjson.Unavailable: http.StatusServiceUnavailable,
	redisjson.Unknown:     http.StatusServiceUnavailable,
}

// commandRequest is the HTTP side of a redisjson.Request.
type commandRequest struct {
	redisjson.Request
	api        *API
	w          *web.Response
	r          *http.Request
	bodyBytes  int64
	waitCost   int64  // what AdmitWait has acquired
	endWatch   func() // nil before OnInterrupt
	hasStarted bool   // the headers have been sent
}

func (a *API) runCommands(w *web.Response, r *http.Request, _ arguments) error {
	c := &commandRequest{api: a, w: w, r: r}
	if err := c.parse(); err != nil {
		return err
	}
	c.Token, _ = tokenOf(r)
	c.Conn = w.Conn()
	c.Response = redisjson.Response{Sink: c, IsBase64: strings.EqualFold(r.Header.Get("Upstash-Encoding"), "base64")}
	c.Host = c
	defer c.release()
	return a.Redis.ServeRequest(&c.Request)
}

// parse reads the path and the body.
func (c *commandRequest) parse() (err error) {
	path := strings.TrimPrefix(web.Path(c.r), web.RedisPath+"/")
	c.Database, _, _ = strings.Cut(path, "/")
	c.Form = redisjson.Form(path[len(c.Database):])
	if dbnumber.Of(c.Database+"/") == head.None {
		return explainCommandPath(errkind.ErrBadParameter, c.r)
	}
	var body []byte
	if c.r.ContentLength != 0 {
		limit, memory := c.api.Redis.BodyLimits()
		if body, err = c.w.Body(c.r, limit, memory); err != nil {
			return err
		}
	}
	c.bodyBytes = int64(cap(body))
	if c.Commands, err = redisjson.Parse(body, c.Form); err != nil {
		return errkind.Errorf(errkind.ErrBadParameter, "The body is invalid: %v. Send one command, or an array of "+
			"commands to /pipeline or /multi-exec. %s", err, commandExample(c.r, c.Database, c.Form))
	}
	return nil
}

// explainCommandPath returns an error of the given kind for a command with the wrong path or method.
func explainCommandPath(kind error, r *http.Request) error {
	return errkind.Errorf(kind, "Send Redis commands by POST to /-/redis/NUMBER, with a database number from 0 to "+
		"9999, and optionally /pipeline or /multi-exec after it. %s", commandExample(r, "0", redisjson.Single))
}

// commandExample returns a harmless request to the host of r.
func commandExample(r *http.Request, database string, form redisjson.Form) string {
	body := `["GET","greeting"]`
	if form != redisjson.Single {
		body = "[" + body + "]"
	}
	host := errkind.Truncate(r.Host)
	if r.TLS != nil {
		host = "https://" + host
	}
	return "Example: curl -d '" + body + "' " + text.Quote(host+web.RedisPath+"/"+database+string(form))
}

// OnInterrupt implements redisjson.Host.
func (c *commandRequest) OnInterrupt(cancel func()) {
	if c.endWatch == nil {
		var ctx context.Context
		ctx, c.endWatch = c.w.WaitContext(c.r)
		context.AfterFunc(ctx, cancel)
	}
}

// AdmitWait implements redisjson.Host. It moves all memory of the request to the share of the watches,
// so that other requests never wait for it.
func (c *commandRequest) AdmitWait(bytes int64) error {
	workers := c.api.workers.For(c.w.Application)
	cost := workerCost + (c.bodyBytes+bytes)/budget.WatchBytes
	more := cost - c.waitCost
	if more <= 0 {
		return nil
	}
	if cost <= workers.Size() && workers.TryAcquire(more) {
		if c.api.Limits.Watches.For(c.w.Application).TryAcquire(more) {
			c.waitCost = cost
			c.w.IsWaiting = true
			c.w.ReleaseMemory()
			return nil
		}
		workers.Release(more)
	}
	return errkind.Errorf(errkind.ErrOverloaded, "This node has no memory for another waiting command. It allows %d, "+
		"or fewer with large bodies or many watches. Retry later or on another member.", workers.Size()/workerCost)
}

func (c *commandRequest) release() {
	if c.endWatch != nil {
		c.endWatch()
	}
	if c.waitCost > 0 {
		c.api.workers.For(c.w.Application).Release(c.waitCost)
		c.api.Limits.Watches.For(c.w.Application).Release(c.waitCost)
	}
}

// Send implements redisjson.Sink.
func (c *commandRequest) Send(outcome redisjson.Outcome, part []byte, isLast bool) error {
	if !c.hasStarted {
		c.hasStarted = true
		if isLast {
			c.w.Set("Content-Length", strconv.Itoa(len(part)))
		}
		c.sendHeader(outcome)
	}
	_, err := c.w.Write(part)
	return err
}

func (c *commandRequest) sendHeader(outcome redisjson.Outcome) {
	c.w.Quiet = true // the session logs and counts the commands
	c.w.IsCounted = true
	status := outcomeStatuses[outcome]
	switch {
	case outcome == redisjson.Unavailable && c.r.Context().Err() != nil: // a worker that leaves is not a server error
		status = errkind.HTTPStatus(context.Canceled)
	case outcome == redisjson.Unavailable:
		c.w.DisconnectToRetry(c.r)
		c.w.Set("Retry-After", "1")
	case outcome == redisjson.Overloaded:
		c.w.Set("Retry-After", "1")
	}
	c.w.Set("Content-Type", "application/json")
	c.w.Set("X-Content-Type-Options", "nosniff")
	c.w.WriteHeader(status)
}

// Flush implements redisjson.Sink.
func (c *commandRequest) Flush() error { return http.NewResponseController(c.w).Flush() }

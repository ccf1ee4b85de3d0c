package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/service/lockqueue"
	"github.com/protocol7/snakes/node/internal/service/lockstate"
	"github.com/protocol7/snakes/node/textfile"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxLockText limits the host and the purpose of a holder, in bytes.
	maxLockText = 255
	// driftDivisor gives the part of a wait by which the clocks of node and client may drift apart.
	// NTP changes the rate of each by up to 500 ppm.
	driftDivisor = 1000
)

// holderPattern matches UUIDs, and 128 random bits in hexadecimal, base32 or base64.
var holderPattern = regexp.MustCompile(`^[ -~]{20,128}$`)

// acquireLock handles POST. The Go client accepts an event stream, in which it gets heartbeats while
// it waits. Such a stream is closed without a grant after any error.
func (a *API) acquireLock(w *web.Response, r *http.Request, args arguments) error {
	received := time.Now()
	claim, err := a.parseClaim(r, args, received)
	if err != nil {
		return err
	}
	var overload error
	if claim.Deadline.After(received) {
		w.Quiet = true // a long duration is normal
		var release func()
		if release, overload = a.admitWatch(w); overload == nil {
			defer release()
		} else {
			claim.Deadline = received // a free lock needs no wait
		}
	}
	request := lockqueue.Request{Key: args.key, Claim: claim, Store: lockStore{a, w, r, args.key}}
	isStreaming := false
	if r.Header.Get("Accept") == eventStream {
		request.OnWait = func(h *lockstate.Holder) {
			if !isStreaming {
				w.StartStreaming(eventStream)
				isStreaming = true
			}
			sendLockEvent(w, wire.LockWaiting, h)
		}
	}
	ctx, done := w.WaitContext(r)
	defer done()
	grant, err := a.Locks.Acquire(ctx, request)
	switch {
	case isStreaming:
		if err == nil {
			sendLockEvent(w, wire.LockGranted, encodeGrant(grant, received))
		}
		return nil
	case errors.Is(err, errkind.ErrLockHeld):
		return cmp.Or(overload, err)
	case errors.Is(err, context.Canceled) && r.Context().Err() == nil:
		return errkind.Errorf(replication.ErrClosed, "The wait was interrupted, because this node is draining "+
			"or stopping, or the token or the request was withdrawn. Retry on another member.")
	case err != nil:
		return err
	}
	return w.SendJSON(http.StatusOK, encodeGrant(grant, received))
}

// sendLockEvent ignores errors, because net/http cancels the request after a failed write.
func sendLockEvent(w *web.Response, name string, data any) {
	var text web.EventText
	text.AddEvent(name, "", data)
	out := w.Writer()
	defer out.ClearDeadline()
	_, _ = out.Write(text)
	if name != wire.LockGranted { // the last event is sent together with the end of the response
		_ = http.NewResponseController(w).Flush()
	}
}

func encodeGrant(g lockqueue.Grant, received time.Time) wire.LockGrant {
	waited := g.Start.Sub(received)
	valid := waited - waited/driftDivisor + time.Duration(g.Holder.TTL)
	return wire.LockGrant{Holder: g.Holder.ID, Token: g.Token, ValidFor: float64(valid.Milliseconds()) / 1000}
}

func (a *API) renewLock(w *web.Response, r *http.Request, args arguments) error {
	received := time.Now()
	id, err := parseHolder(args)
	if err != nil {
		return err
	}
	s, err := lockStore{a, w, r, args.key}.updateOwn(id, func(s *lockstate.State) { s.Renew(id) })
	if err != nil {
		return err
	}
	grant := encodeGrant(lockqueue.Grant{Place: s.Place, Start: received}, received)
	return w.SendJSON(http.StatusOK, grant)
}

func (a *API) releaseLock(w *web.Response, r *http.Request, args arguments) error {
	id, err := parseHolder(args)
	if err != nil {
		return err
	}
	a.Locks.Cancel(args.key, id)
	_, err = lockStore{a, w, r, args.key}.updateOwn(id, func(s *lockstate.State) { s.FreePlace(id) })
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// lockStatus is the response of getLock. It omits the holder's ID, which a script could mistake for its own.
type lockStatus struct {
	Held    bool      `json:"held"`
	Token   int64     `json:"token,omitempty"`
	Host    string    `json:"host,omitempty"`
	PID     int       `json:"pid,omitempty"`
	Purpose string    `json:"purpose,omitempty"`
	Since   time.Time `json:"since,omitzero"`
}

func (a *API) getLock(w *web.Response, r *http.Request, args arguments) error {
	record, _, err := a.readValue(w, r, args.key, replication.LevelDefault, nil)
	if errors.Is(err, replication.ErrNotFound) {
		record.Deleted = true
	} else if err != nil {
		return err
	}
	s, err := parseLock(record)
	if err != nil {
		return err
	}
	var status lockStatus
	if h := s.Holder; h != nil {
		status = lockStatus{Held: true, Token: s.Token, Host: h.Host, PID: h.PID, Purpose: h.Purpose, Since: h.Since}
	}
	return w.SendJSON(http.StatusOK, status)
}

// parseClaim validates an acquisition.
func (a *API) parseClaim(r *http.Request, args arguments, received time.Time) (c lockstate.Claim, err error) {
	if r.ContentLength != 0 {
		return c, errkind.Errorf(errkind.ErrBadParameter,
			"A request for a lock must not have a body. Put the parameters in the URL, as in ?ttl=30s&wait=1m")
	}
	h, clientErr := parseLockClient(r, args)
	ttl, ttlErr := args.parseDuration("ttl", client.MinLockTTL, client.MaxLockTTL)
	wait, waitErr := args.parseDuration("wait", 0, lockstate.MaxWait)
	waited, waitedErr := args.parseDuration("waited", 0, client.MaxTTL)
	if err := cmp.Or(clientErr, ttlErr, waitErr, waitedErr); err != nil {
		return c, err
	}
	// By the wall clock, the waiters of a node whose clock is behind would always go first.
	arrival, err := a.Coordinator.ExpiryAfter(-waited)
	h.Since = time.UnixMilli(arrival).UTC()
	h.TTL = lockstate.Duration(cmp.Or(ttl, client.DefaultLockTTL))
	c = lockstate.Claim{Client: h, Deadline: received.Add(wait), Node: a.Self, MaxValue: a.maxValueFor(args.key)}
	return c, err
}

// parseLockClient returns the ID and the description of a future holder.
func parseLockClient(r *http.Request, args arguments) (h lockstate.Holder, err error) {
	address, _, _ := net.SplitHostPort(r.RemoteAddr) // only informational
	pid := args.get("pid")
	number, err := strconv.ParseUint(cmp.Or(pid, "0"), 10, 31)
	h = lockstate.Holder{ID: rand.Text(), Host: cmp.Or(args.get("host"), address), PID: int(number)}
	h.Purpose = args.get("purpose")
	switch {
	case err != nil:
		err = errkind.Errorf(errkind.ErrBadParameter, "pid must be a process ID, not %q.", errkind.Truncate(pid))
	case len(h.Host) > maxLockText || len(h.Purpose) > maxLockText:
		err = errkind.Errorf(errkind.ErrBadParameter, "host and purpose are limited to %d bytes each.", maxLockText)
	case args.hasAny("holder"):
		h.ID, err = parseHolder(args)
	}
	return h, err
}

func parseHolder(args arguments) (string, error) {
	id := args.get("holder")
	if !holderPattern.MatchString(id) {
		return "", errkind.Errorf(errkind.ErrBadParameter,
			"holder must be a random ID of 20 to 128 ASCII characters, not %q. To renew or release a lock, "+
				"pass the holder from the response to POST. With POST, omit it or pass a new UUID.",
			errkind.Truncate(id))
	}
	return strings.ReplaceAll(id, " ", "+"), nil // an unescaped + arrives as a space
}

// parseDuration returns a parameter that is a duration or a number of seconds, or 0 if it is missing.
func (args arguments) parseDuration(name string, least, most time.Duration) (time.Duration, error) {
	text, present := args.lookup(name)
	if !present {
		return 0, nil
	}
	unit := ""
	if strings.Trim(text, "0123456789.") == "" {
		unit = "s"
	}
	d, err := textfile.ParseDuration(text + unit)
	if err != nil || d < least || d > most {
		return 0, errkind.Errorf(errkind.ErrBadParameter,
			"%s must be a duration from %v to %.0fh, such as 30s, not %q.",
			name, least, most.Hours(), errkind.Truncate(text))
	}
	return d, nil
}

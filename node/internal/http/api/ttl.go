package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
)

// keep is the value of the parameters "value" and "ttl" that preserves the current value or TTL.
const keep = "keep"

// parseTTL returns the TTL of a PUT, which is 0 for none and replication.KeepTTL for ttl=keep.
// renews reports whether the request has value=keep, and so changes only the TTL.
func parseTTL(args arguments, condition precondition) (ttl time.Duration, renews bool, err error) {
	text, hasTTL := args.lookup("ttl")
	value, renews := args.lookup("value")
	switch {
	case renews && value != keep:
		return 0, false, errkind.Errorf(errkind.ErrBadParameter,
			"value must be keep or omitted, not %q. Send the value in the request body.", errkind.Truncate(value))
	case !hasTTL:
		return 0, renews, nil
	case text != keep:
		ttl, err = client.ParseTTL(text)
		if err != nil {
			err = errkind.Errorf(errkind.ErrBadParameter,
				"ttl %v, or keep, not %q. Omit it to store a value that does not expire.", err, errkind.Truncate(text))
		}
		return ttl, renews, err
	case renews:
		return 0, false, errkind.Errorf(errkind.ErrBadParameter,
			"value=keep with ttl=keep would change nothing. Send only one of them.")
	case matchesTag(condition.noneMatch, "", false) && !condition.resolves:
		return 0, false, errkind.Errorf(errkind.ErrBadParameter,
			"ttl=keep requires an existing value, but If-None-Match: * requires that there is none. "+
				"Set ttl to a duration.")
	}
	return replication.KeepTTL, false, nil
}

// parseEnds returns the expiry time of a PUT with the parameter "ends" in cluster time, or else 0.
func (a *API) parseEnds(args arguments) (int64, error) {
	text, hasEnds := args.lookup("ends")
	if !hasEnds {
		return 0, nil
	}
	if args.hasAny("ttl", "value") {
		return 0, errkind.Errorf(errkind.ErrBadParameter, "ends cannot be combined with ttl or value=keep.")
	}
	latest, err := a.Coordinator.ExpiryAfter(client.MaxTTL)
	if err != nil {
		return 0, err
	}
	at, err := time.Parse(time.RFC3339, strings.Replace(text, " ", "+", 1)) // an unescaped + arrives as a space
	if ends := a.FromWall(max(1, at.UnixMilli())); err == nil && ends <= latest {
		return ends, nil
	}
	return 0, errkind.Errorf(errkind.ErrBadParameter,
		"ends must be a time such as 2030-01-31T12:00:00Z, at most 3650 days from now, not %q.", errkind.Truncate(text))
}

// renewValue changes the TTL of key and keeps its value.
func (a *API) renewValue(
	w *web.Response, r *http.Request, condition precondition, ttl time.Duration, key string, level replication.Level,
) (receipt replication.Receipt, err error) {
	if r.ContentLength != 0 {
		return receipt, errkind.Errorf(errkind.ErrBadParameter,
			"value=keep keeps the current value, so the request must not have a body. "+
				"Omit either value=keep or the body. Nothing was written.")
	}
	var expiryErr error
	checkExpiry := a.expiryCheck()
	receipt, err = a.limitUpdate(w, r, key, func(ctx context.Context) (replication.Receipt, error) {
		return condition.resolveConflict(ctx, a.Coordinator, key, func() (replication.Receipt, error) {
			change := func(current replication.Record) (next replication.Record, write bool) {
				exists := !current.Version.IsZero() && !current.Deleted
				next = current
				if expiryErr = checkExpiry(current); expiryErr == nil {
					next.Ends, expiryErr = a.expiryAfter(ttl)
				}
				return next, expiryErr == nil && exists && condition.isMet(current.Meta())
			}
			return a.Coordinator.Update(ctx, access.Update{Key: key, Change: change, Alone: true, Level: level})
		})
	})
	if _, unchanged := errors.AsType[*replication.ConditionError](err); unchanged && expiryErr != nil {
		err = expiryErr
	}
	return receipt, err
}

// expiryAfter returns the expiry time for a TTL that starts now, or 0 if ttl is 0. An update calls
// it when it is applied, because it may have waited for its key for longer than the TTL.
func (a *API) expiryAfter(ttl time.Duration) (int64, error) {
	if ttl == 0 {
		return 0, nil
	}
	return a.Coordinator.ExpiryAfter(ttl)
}

// expiryCheck returns a function that rejects values with a TTL if the cluster time is unknown now, because they
// may have expired. Only the coordinator's reads make this check themselves.
func (a *API) expiryCheck() func(replication.Record) error {
	_, timeErr := a.Coordinator.ExpiryAfter(0)
	return func(current replication.Record) error {
		if current.Ends == 0 {
			return nil
		}
		return timeErr
	}
}

// setExpires sets the Expires header if the value has a TTL. The time is rounded down, so that no
// cache keeps the value for too long (RFC 9111, section 5.3).
func (a *API) setExpires(w *web.Response, ends int64) {
	if ends != 0 {
		w.Set("Expires", time.UnixMilli(a.ToWall(ends)).UTC().Format(http.TimeFormat))
	}
}

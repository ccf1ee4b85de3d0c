package api

import (
	"bytes"
	"context"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
)

// addition holds the parameters of a counter increment.
type addition struct {
	number int64
	// ttl is applied only if the value has no TTL yet. Zero leaves the value without one.
	ttl time.Duration
}

// addToKey atomically adds to a counter and responds with the sum. It uses POST because proxies and
// client libraries may retry a PUT that got no response (RFC 9110, section 9.2.2).
func (a *API) addToKey(w *web.Response, r *http.Request, args arguments) error {
	if mayPostState(r, args) {
		return a.putKey(w, r, args)
	}
	add, err := a.parseAddition(w, r, args)
	if err != nil {
		return err
	}
	var sum []byte
	var rejection error
	checkExpiry := a.expiryCheck()
	receipt, err := a.limitUpdate(w, r, args.key, func(ctx context.Context) (replication.Receipt, error) {
		change := func(current replication.Record) (replication.Record, bool) {
			if rejection = checkExpiry(current); rejection != nil {
				return current, false
			}
			next, err := add.addTo(current)
			if err == nil && next.Ends == 0 {
				next.Ends, err = a.expiryAfter(add.ttl)
			}
			sum = next.Value
			rejection = err
			return next, err == nil
		}
		return a.Coordinator.Update(ctx, access.Update{Key: args.key, Change: change, Level: args.level})
	})
	w.SetAcks(receipt)
	_, unchanged := errors.AsType[*replication.ConditionError](err)
	switch {
	case unchanged:
		return rejection
	case errors.Is(err, replication.ErrBadLevel):
		return errkind.Errorf(errkind.ErrBadParameter,
			"Adding to a counter requires at least a majority of the members. "+
				"Omit w, or set it to quorum, all or a larger number.")
	case err != nil:
		return err
	}
	setCanonicalPath(w, r, "Content-Location", args.key)
	a.setExpires(w, receipt.ExpiresAt)
	w.Set("Snakes-Seen", formatETag(receipt.Version)) // not an ETag; see replication.Coordinator.Update
	return w.Send(http.StatusOK, web.PlainText, sum)
}

// parseAddition validates a counter request and returns its parameters.
func (a *API) parseAddition(w *web.Response, r *http.Request, args arguments) (add addition, err error) {
	if text, hasTTL := args.lookup("ttl"); hasTTL {
		add.ttl, err = client.ParseTTL(text)
		if err != nil {
			return add, errkind.Errorf(errkind.ErrBadParameter, "ttl %v, not %q. Omit it to keep the current TTL.",
				err, errkind.Truncate(text))
		}
	}
	text, present := args.lookup("add")
	if !present {
		return add, a.rejectPost(w, r)
	}
	add.number, err = strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil:
		return add, errkind.Errorf(errkind.ErrBadParameter,
			"add must be an integer from %d to %d, such as 1 or -5, not %q.",
			math.MinInt64, math.MaxInt64, errkind.Truncate(text))
	case args.hasAny("ID"):
		return add, errkind.Errorf(errkind.ErrBadParameter, "ID is only for Terraform state. Omit it if you use add.")
	case r.ContentLength != 0:
		return add, errkind.Errorf(errkind.ErrBadParameter,
			"A request with add must not have a body. Pass the amount in the add parameter only. Nothing was written.")
	case r.Header["If-Match"] != nil || r.Header["If-None-Match"] != nil:
		return add, errkind.Errorf(errkind.ErrUnsupported,
			"add is atomic and does not support conditions. Omit If-Match and If-None-Match.")
	}
	return add, nil
}

// rejectPost returns the error for a POST without add, which is probably curl -d or -F without -X PUT.
func (a *API) rejectPost(w *web.Response, r *http.Request) error {
	allow := strings.Join([]string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodDelete}, ", ")
	w.Set("Allow", allow)
	return a.NotFound(r, allow)
}

// addTo returns the current record with the amount added. A missing key counts as 0. The error is
// meant for the client.
func (m addition) addTo(current replication.Record) (next replication.Record, err error) {
	var number int64
	if current.Version.IsZero() || current.Deleted {
		current = replication.Record{ContentType: web.PlainText}
	} else {
		number, err = strconv.ParseInt(string(bytes.TrimSpace(current.Value)), 10, 64)
		if err != nil {
			return next, errkind.Errorf(errkind.ErrNotANumber,
				"The value of this key is not an integer from %d to %d. It was not changed.",
				math.MinInt64, math.MaxInt64)
		}
	}
	sum := number + m.number
	if (sum > number) != (m.number > 0) && m.number != 0 {
		return next, errkind.Errorf(errkind.ErrNotANumber,
			"The value is %d, and the sum would overflow a 64-bit integer. The value was not changed.", number)
	}
	current.Value = strconv.AppendInt(nil, sum, 10)
	return current, nil
}

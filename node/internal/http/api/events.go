package api

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// getEvents streams this node's events. It starts after Last-Event-ID, or with the oldest retained
// event if that ID is missing or comes from another process. Unless follow=0, it continues with new
// events.
func (a *API) getEvents(w *web.Response, r *http.Request, args arguments) error {
	follow := args.get("follow")
	if follow != "" && follow != "0" && follow != "1" {
		return errkind.Errorf(errkind.ErrBadParameter, "follow must be 0 (return past events only) or 1, not %q.",
			errkind.Truncate(follow))
	}
	last := a.parseEventID(r.Header.Get(headerLastEvent))
	s, ctx, done := w.Stream(r)
	defer done()
	for r.Method != http.MethodHead {
		kept, changed := a.Events.After(last)
		for _, e := range kept {
			last = e.Number
			s.AddEvent("event", a.formatEventID(last), client.LogEvent{
				Time:  e.Time.UTC(),
				Level: e.Level,
				Part:  e.Component,
				What:  e.Message,
				Facts: e.Fields,
			})
		}
		if s.Flush() != nil || follow == "0" {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		case <-time.After(a.Heartbeat):
			s.AddHeartbeat()
		}
	}
	return nil // the client has disconnected or has received everything it requested
}

// formatEventID returns the ID of an event, in the form ORIGIN-NUMBER.
func (a *API) formatEventID(number uint64) string {
	return strconv.FormatUint(a.Origin, 16) + "-" + strconv.FormatUint(number, 10)
}

// parseEventID returns the number in an event ID, or 0 if the ID is invalid or comes from another
// process.
func (a *API) parseEventID(id string) uint64 {
	origin, text, _ := strings.Cut(id, "-")
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || origin != strconv.FormatUint(a.Origin, 16) {
		return 0
	}
	return number
}

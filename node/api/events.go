package api

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/web"
)

// getEvents sends the events of this node as a stream: first those after the one with the id that
// the client has, or all that are kept if the id is of another process. Unless follow=0, later
// events follow.
func (a *API) getEvents(w *web.Response, r *http.Request, args arguments) error {
	follow, _ := args.lookup("follow")
	if follow != "" && follow != "0" && follow != "1" {
		return errkind.Errorf(errkind.ErrBadParameter, "follow must be 0 (return past events only) or 1, not %q.", web.Truncate(follow))
	}
	last := a.parseEventID(r.Header.Get(headerLastEvent))
	s, ctx, done := w.Stream(r)
	defer done()
	for r.Method != http.MethodHead {
		kept, changed := a.Events.After(last)
		for _, e := range kept {
			last = e.Number
			s.AddEvent("event", a.formatEventID(last), client.LogEvent{Time: e.Time.UTC(), Level: e.Level, Part: e.Part, What: e.What, Facts: e.Facts})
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
	return nil // the client has left, or has all that it asked for
}

// formatEventID returns the id of an event of this process.
func (a *API) formatEventID(number uint64) string {
	return strconv.FormatUint(a.Origin, 16) + "-" + strconv.FormatUint(number, 10)
}

// parseEventID returns the number of the event with this id, 0 if it is of another process.
func (a *API) parseEventID(id string) uint64 {
	origin, text, _ := strings.Cut(id, "-")
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || origin != strconv.FormatUint(a.Origin, 16) {
		return 0
	}
	return number
}

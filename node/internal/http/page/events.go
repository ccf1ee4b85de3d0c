package page

import (
	"net/http"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/health/events"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

// maxEvents is how many events the overview shows.
const maxEvents = 10

// eventList is the Events section, which shows all events that the node keeps.
type eventList struct {
	dialog
	Now          time.Time
	Events       []events.Event // from newest to oldest
	OnlyProblems bool
	Kept         int
}

// showEvents serves the events of this node. With level=warn, it omits those of level info.
func (p *Page) showEvents(w *web.Response, r *http.Request, parameters map[string]string) error {
	list := eventList{
		dialog: p.newDialog(w, sectionEvents, "Events"),
		Now:    time.Now(),
		Events: p.latestEvents(w.Grant, events.MaxEvents),
		Kept:   events.MaxEvents,
	}
	switch level := parameters["level"]; level {
	case "warn":
		list.OnlyProblems = true
		list.Events = slices.DeleteFunc(list.Events, func(e events.Event) bool { return e.Level == "info" })
	case "":
	default:
		return errkind.Errorf(errkind.ErrBadParameter, "level must be warn or omitted, not %q.",
			errkind.Truncate(level))
	}
	list.Command = p.command("events")
	return sendPage(w, http.StatusOK, "eventlog", list)
}

// latestEvents returns up to limit events, newest first, as the holder of grant may see them.
func (p *Page) latestEvents(grant token.Grant, limit int) []events.Event {
	kept, _ := p.api.For(grant).Events.After(0)
	slices.Reverse(kept)
	return kept[:min(len(kept), limit)]
}

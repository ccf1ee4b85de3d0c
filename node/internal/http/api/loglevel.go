package api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// logLevels are the levels that clients can set.
var logLevels = []string{"trace", "debug", "info", "warn", "error"}

func (a *API) getLogLevel(w *web.Response, r *http.Request, _ arguments) error {
	return w.Send(http.StatusOK, web.PlainText, []byte(a.Log.GetLevel().String()+"\n"))
}

// setLogLevel sets the log level until the process exits. It requires the admin role, because debug
// lines contain keys.
func (a *API) setLogLevel(w *web.Response, r *http.Request, _ arguments) error {
	body, err := w.Body(r, 16, a.Limits.Requests)
	if err != nil {
		return err
	}
	level := strings.ToLower(strings.TrimSpace(string(body)))
	if !slices.Contains(logLevels, level) {
		return errkind.Errorf(errkind.ErrBadParameter, "The body must be a log level: %s.",
			strings.Join(logLevels, ", "))
	}
	before := a.Log.GetLevel()
	a.Log.SetLevel(hclog.LevelFromString(level))
	a.Log.Log(max(hclog.Info, hclog.LevelFromString(level)), "log level changed",
		"level", level, "before", before.String())
	w.WriteHeader(http.StatusNoContent)
	return nil
}

package api

import (
	"net/http"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// HotKeys returns up to limit of the busiest keys on this node that the policy allows.
func (a *API) HotKeys(limit int) []client.HotKey { return a.policy.HotKeys(limit) }

func (a *API) getHotKeys(w *web.Response, _ *http.Request, _ arguments) error {
	keys := append([]client.HotKey{}, a.HotKeys(client.MaxHotKeys)...) // not null in JSON
	return w.SendJSON(http.StatusOK, client.HotKeys{Keys: keys})
}

package api

import (
	"slices"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
)

// addTokens adds the fields about tokens to view, as far as the viewer may see them. A token with a
// scope learns nothing about other applications.
func (a *API) addTokens(view *client.Members, viewer token.Grant) {
	view.Access = &client.Access{Role: viewer.Role.String(), Prefix: viewer.Prefix}
	if viewer.MaxSize != 0 {
		view.Access.Quota = new(a.measureQuota(viewer))
	}
	if viewer.Prefix != "" || a.Tokens == nil {
		if own := view.Access.Quota; own != nil && own.IsReached() {
			view.QuotasReached = []client.Quota{*own}
		}
		return
	}
	for _, e := range a.Tokens() {
		usage := client.TokenUsage{Line: e.Line, Name: e.Name, Role: e.Role.String(), IsCaller: e.Grant == viewer}
		usage.LastUsed, usage.Connections = e.Usage()
		view.Tokens = append(view.Tokens, usage)
		if e.MaxSize == 0 {
			continue
		}
		if quota := a.measureQuota(e.Grant); quota.IsReached() && !slices.Contains(view.QuotasReached, quota) {
			view.QuotasReached = append(view.QuotasReached, quota)
		}
	}
}

// measureQuota returns the size limit of a grant and the usage of its scope.
func (a *API) measureQuota(grant token.Grant) client.Quota {
	return client.Quota{
		Name:     grant.Label(),
		MaxSize:  grant.MaxSizeText(),
		MaxBytes: grant.MaxSize,
		Bytes:    a.Config.Store.Usage(grant.Prefix).Bytes,
	}
}

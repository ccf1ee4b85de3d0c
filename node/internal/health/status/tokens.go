package status

import (
	"slices"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
)

// AddTokens adds the fields about tokens to view, as far as the viewer may see them. A token with a
// scope learns nothing about other applications.
func (r *Reporter) AddTokens(view *client.Members, viewer token.Grant) {
	view.Access = &client.Access{Role: viewer.Role.String(), Prefix: viewer.Prefix}
	if viewer.MaxSize != 0 {
		view.Access.Quota = new(r.measureQuota(viewer))
	}
	if viewer.Prefix != "" || r.Tokens == nil {
		if own := view.Access.Quota; own != nil && own.IsReached() {
			view.QuotasReached = []client.Quota{*own}
		}
		return
	}
	entries := r.Tokens()
	caches := make(map[string]string) // labels by scope
	for _, e := range entries {
		if e.Evict {
			caches[e.Prefix] = e.Label()
		}
	}
	for _, e := range entries {
		usage := client.TokenUsage{Line: e.Line, Name: e.Name, Role: e.Role.String(), IsCaller: e.Grant == viewer}
		usage.ID = e.ID()
		usage.EvictsEverywhere = e.Evict && e.Prefix == ""
		if e.Role == token.Write && !e.Evict {
			usage.EvictedBy = caches[e.Prefix]
		}
		usage.LastUsed, usage.Connections = e.Usage()
		view.Tokens = append(view.Tokens, usage)
		if e.MaxSize == 0 {
			continue
		}
		if quota := r.measureQuota(e.Grant); quota.IsReached() && !slices.Contains(view.QuotasReached, quota) {
			view.QuotasReached = append(view.QuotasReached, quota)
		}
	}
}

// measureQuota returns the size limit of a grant and the usage of its scope.
func (r *Reporter) measureQuota(grant token.Grant) client.Quota {
	quota := client.Quota{
		Name:     grant.Label(),
		MaxSize:  grant.MaxSizeText(),
		MaxBytes: grant.MaxSize,
		Bytes:    r.Store.Usage(grant.Prefix).Bytes,
	}
	if grant.Evict {
		limit := r.SizeLimit(grant)
		quota.IsEvicting = limit > grant.MaxSize && quota.Bytes < limit
	}
	return quota
}

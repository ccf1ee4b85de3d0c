package api

import (
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/textfile"
	"github.com/protocol7/snakes/node/token"
)

// describeAccess returns the permissions of the client that has the given grant.
func (a *API) describeAccess(grant token.Grant) *client.Access {
	access := &client.Access{Role: grant.Role.String(), Prefix: grant.Prefix}
	if grant.MaxSize != 0 {
		access.Quota = new(a.measureQuota(grant))
	}
	return access
}

// measureQuota returns the size limit of a grant and the usage of its scope.
func (a *API) measureQuota(grant token.Grant) client.Quota {
	return client.Quota{
		Name:     grant.Label(),
		MaxSize:  textfile.FormatSize(grant.MaxSize),
		MaxBytes: grant.MaxSize,
		Bytes:    a.Config.Store.Usage(grant.Prefix).Bytes,
	}
}

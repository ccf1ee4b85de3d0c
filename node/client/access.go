package client

import "time"

// Access describes the permissions of the token that a request was sent with.
type Access struct {
	// Role is monitor, read, write or admin. It is write if the node requires no tokens.
	Role string `json:"role"`
	// Prefix is the start of all keys that the token can access. It is empty if there is no scope.
	Prefix string `json:"prefix,omitempty"`
	// Quota is nil if the token has no size limit.
	Quota *Quota `json:"quota,omitempty"`
}

// Quota is the size limit of a token, and the disk usage of its scope on the responding node.
type Quota struct {
	// Name is the name of the token, or its role if it has none.
	Name string `json:"name"`
	// MaxSize is the limit as it was configured, such as "2GB". MaxBytes is its value.
	MaxSize  string `json:"max_size"`
	MaxBytes int64  `json:"max_bytes"`
	// Bytes is the disk space that the keys in the scope use.
	Bytes int64 `json:"bytes"`
	// IsEvicting is set while the node makes space for new data by evicting keys.
	IsEvicting bool `json:"is_evicting,omitempty"`
}

// IsReached reports whether the node rejects writes that add data.
func (q Quota) IsReached() bool { return q.Bytes >= q.MaxBytes && !q.IsEvicting }

// TokenUsage describes how the clients of one node use a token.
type TokenUsage struct {
	// Line is the line of the token in the node's token file, or 0 for a stored token. Name may be empty.
	Line int    `json:"line"`
	Name string `json:"name,omitempty"`
	Role string `json:"role"`
	// ID is empty unless the cluster stores the token.
	ID string `json:"id,omitempty"`
	// LastUsed is zero if no client has sent the token since the node started.
	LastUsed time.Time `json:"last_used,omitzero"`
	// Connections is the number of open Redis connections, watches and other streams.
	Connections int64 `json:"connections"`
	// IsCaller is set for the token of the request that returned this value.
	IsCaller bool `json:"is_caller,omitempty"`
	// EvictsEverywhere is set if the token has eviction but no scope, so that the keys of all databases are a cache.
	EvictsEverywhere bool `json:"evicts_everywhere,omitempty"`
	// EvictedBy is set for a write token without eviction. It names a token with the same scope that has eviction.
	EvictedBy string `json:"evicted_by,omitempty"`
}

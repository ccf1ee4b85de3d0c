package client

// Index is the memory that a node uses for its index of keys and tombstones, in bytes.
type Index struct {
	// Used is an estimate for the current keys and tombstones. New keys are rejected when it
	// reaches Limit.
	Used  uint64 `json:"used"`
	Limit uint64 `json:"limit"`
	// Reusable is the memory of removed keys. Only keys of about the same length can reuse it, and
	// a restart frees it.
	Reusable uint64 `json:"reusable"`
	// Rejecting is set while the node rejects new keys, because it or another member has no memory
	// for them.
	Rejecting bool `json:"rejecting,omitempty"`
}

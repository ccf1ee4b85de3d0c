package wire

import "encoding/json"

// PlainText is the content type of text responses, and of values that were stored without a type.
const PlainText = "text/plain; charset=utf-8"

// TypePrefix precedes the error code in the Type of a Problem.
const TypePrefix = "urn:snakes:error:"

// Problem is the body of an error response (RFC 9457).
type Problem struct {
	Type      string `json:"type"`
	Title     string `json:"title"`
	Status    int    `json:"status"`
	Detail    string `json:"detail"`
	Node      string `json:"node"`
	RequestID string `json:"request_id"`
	*QuorumFacts
	// Written is false or "unknown" for a write, and absent otherwise.
	Written any `json:"written,omitempty"`
	// Error repeats Detail for Redis commands, because Upstash's libraries read no other field.
	Error string `json:"error,omitempty"`
}

// QuorumFacts are the additional fields of a Problem for a quorum error.
type QuorumFacts struct {
	Need  int `json:"need"`
	Alive int `json:"alive"`
	Known int `json:"known"`
	Acks  int `json:"acks"`
}

// Result is the outcome of one operation in a batch, without the value that it read. It has the
// status, headers and error that the operation would return as a separate request.
type Result struct {
	Key      string          `json:"key"`
	Status   int             `json:"status"`
	ETag     string          `json:"etag,omitempty"`
	Modified string          `json:"last-modified,omitempty"`
	Expires  string          `json:"expires,omitempty"`
	Acks     string          `json:"snakes-acks,omitempty"`
	Error    json.RawMessage `json:"error,omitempty"`
}

// LockGrant is the response to the acquisition or renewal of a lock.
type LockGrant struct {
	Holder string `json:"holder"`
	Token  int64  `json:"token"`
	// ValidFor is the number of seconds for which the lock is held, counted from when the client
	// sent the request.
	ValidFor float64 `json:"valid_for"`
}

// The events in the streamed response to an acquisition.
const (
	LockWaiting = "waiting" // the data is the last known lockstate.Holder, or null
	LockGranted = "granted" // the data is a LockGrant
)

// NodeIDHeader has the id of the only node that may execute an administrative request.
const NodeIDHeader = "Snakes-Node-Id"

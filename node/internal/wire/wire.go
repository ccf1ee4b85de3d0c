package wire

import "encoding/json"

// PlainText is the content type of text responses, and of values that were stored without a type.
const PlainText = "text/plain; charset=utf-8"

// TypePrefix is what the Type of a Problem begins with. The code of the error follows.
const TypePrefix = "urn:snakes:error:"

// Problem is the body of an error answer, RFC 9457.
type Problem struct {
	Type      string `json:"type"`
	Title     string `json:"title"`
	Status    int    `json:"status"`
	Detail    string `json:"detail"`
	Node      string `json:"node"`
	RequestID string `json:"request_id"`
	*QuorumFacts
	// Written is false or "unknown" for a write, else it is absent.
	Written any `json:"written,omitempty"`
}

// QuorumFacts are only in a Problem if too few members took part.
type QuorumFacts struct {
	Need  int `json:"need"`
	Alive int `json:"alive"`
	Known int `json:"known"`
	Acks  int `json:"acks"`
}

// Result is the outcome of one operation of a batch, without the value that it read: the status,
// the headers and the error that a request of its own would get.
type Result struct {
	Key      string          `json:"key"`
	Status   int             `json:"status"`
	ETag     string          `json:"etag,omitempty"`
	Modified string          `json:"last-modified,omitempty"`
	Expires  string          `json:"expires,omitempty"`
	Acks     string          `json:"snakes-acks,omitempty"`
	Error    json.RawMessage `json:"error,omitempty"`
}

package txrun

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"strings"
)

// envelope has the members by which the job of a library is recognized.
type envelope struct {
	Class      string `json:"class"`
	JID        string `json:"jid"`
	Properties struct {
		DeliveryTag  isPresent `json:"delivery_tag"`
		DeliveryInfo isPresent `json:"delivery_info"`
	} `json:"properties"`
}

// isPresent is set by a JSON value of any type.
type isPresent bool

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (p *isPresent) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	*p = true
	return in.SkipValue()
}

// isJob reports whether an element of the list with the given key belongs to a library whose jobs may run twice.
//
//   - RQ pushes the ID of a job to rq:queue:NAME (rq/queue.py).
//   - Sidekiq pushes a JSON object with a class to queue:NAME (sidekiq/client.rb). Resque has the same format without a
//     jid, but delivers at most once. Its default namespace identifies it.
//   - Kombu, the transport of Celery, pushes a JSON envelope to a list of any name (kombu/transport/virtual/base.py).
func isJob(key string, element []byte) bool {
	if hasSegment(key, "rq:queue:") {
		return true
	}
	isQueue := hasSegment(key, "queue:")
	if !bytes.HasPrefix(element, []byte("{")) || !isQueue && !bytes.Contains(element, []byte(`"delivery_tag"`)) {
		return false
	}
	var e envelope
	if json.Unmarshal(element, &e, jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true)) != nil {
		return false
	}
	isSidekiq := isQueue && e.Class != "" && (e.JID != "" || !hasSegment(key, "resque:queue:"))
	return isSidekiq || bool(e.Properties.DeliveryTag && e.Properties.DeliveryInfo)
}

// IsWorkerKey reports whether a worker of RQ or Celery may have to write a key before its first pop. Sidekiq starts
// even if its writes fail.
func IsWorkerKey(key string) bool {
	isRQ := strings.Contains(key, "rq:") &&
		(hasSegment(key, "rq:worker") || hasSegment(key, "rq:scheduler") || hasSegment(key, "rq:clean_registries"))
	return isRQ || strings.Contains(key, "_kombu.binding.") || strings.HasSuffix(key, "unacked_mutex")
}

// hasSegment reports whether the name in a key starts with text, either directly or after a namespace such as "shop:".
func hasSegment(key, text string) bool {
	return strings.Contains(key, "/"+text) || strings.Contains(key, ":"+text)
}

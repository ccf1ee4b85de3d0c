package page

import (
	"cmp"
	"encoding/json"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// noTTL is the value of the TTL field that removes the TTL, as in 'snakes put --ttl none'.
const noTTL = "none"

// maxResubmitDelay is how much the expiry times of two submissions of one form may differ.
const maxResubmitDelay = 5 * time.Second

// draft is the content of the form that changes a key.
type draft struct {
	Text, Type string
	// TTL is a duration, noTTL, or empty to keep the current expiry time.
	TTL string
	// ETag identifies the value that the draft replaces. It is empty for a new key.
	ETag string
	// Expires is set if that value has a TTL.
	Expires bool
	// CRLF is set if the value has CR LF line endings. Browsers submit every text with CR LF, so
	// the original form must be recorded.
	CRLF bool
	// KeepsValue is set if the form changes only the TTL, because the value is not editable.
	KeepsValue bool
}

// newDraft returns a draft of the current value, or an empty one if that is nil.
func newDraft(current *value) *draft {
	d := new(draft)
	switch {
	case current == nil:
		d.Type = web.PlainText
	case current.IsEditable():
		d.Text = current.Text()
		d.Type = current.ContentType
		d.CRLF = strings.Contains(d.Text, "\r\n")
	default:
		d.KeepsValue = true
	}
	d.rebase(current)
	return d
}

// rebase makes d replace the current value, or create the key if current is nil.
func (d *draft) rebase(current *value) {
	d.ETag = ""
	d.Expires = false
	if current != nil {
		d.ETag = current.ETag
		d.Expires = !current.Ends.IsZero()
	}
}

// parseDraft returns the draft in a form.
func parseDraft(fields url.Values) *draft {
	d := &draft{
		Type:       cmp.Or(strings.TrimSpace(fields.Get("type")), web.PlainText),
		TTL:        strings.TrimSpace(fields.Get("ttl")),
		ETag:       fields.Get("etag"),
		Expires:    fields.Get("ends") != "",
		CRLF:       fields.Get("crlf") != "",
		KeepsValue: !fields.Has("text"),
	}
	d.setText(fields.Get("text"))
	return d
}

// setText sets the text, with the line endings of the original value.
func (d *draft) setText(text string) {
	d.Text = strings.ReplaceAll(text, "\r\n", "\n")
	if d.CRLF {
		d.Text = strings.ReplaceAll(d.Text, "\n", "\r\n")
	}
}

// checkCollection returns an error if the content type of d is that of a collection, but Redis
// commands could not decode its text, or would have deleted the key.
func (d *draft) checkCollection() error {
	of := collection.TypeOf(d.Type)
	if d.KeepsValue || of == collection.String {
		return nil
	}
	members, err := collection.Decode(of, []byte(d.Text))
	if err != nil {
		return errkind.Errorf(errkind.ErrBadParameter, "The text is %v.", err)
	}
	if len(members) == 0 && of != collection.Stream {
		return errkind.Errorf(errkind.ErrBadParameter, "A Redis %s cannot be empty. Delete the key instead.", of)
	}
	return nil
}

// checkJSON returns an error if the content type of d is JSON, but its text is not.
func (d *draft) checkJSON() error {
	mediaType, _, _ := mime.ParseMediaType(d.Type) // an invalid type is not JSON
	if d.KeepsValue || mediaType != "application/json" || json.Valid([]byte(d.Text)) {
		return nil
	}
	_, err := indentJSON(d.Text) // names the line
	return err
}

// query returns the query of the PUT that stores d.
func (d *draft) query() (url.Values, error) {
	query := make(url.Values)
	if d.KeepsValue {
		query.Set("value", "keep")
	}
	switch ttl := strings.ToLower(strings.Join(strings.Fields(d.TTL), "")); {
	case ttl == "" && d.KeepsValue:
		return nil, errkind.Errorf(errkind.ErrBadParameter, "Enter a TTL such as 30m, or %s to remove the TTL.", noTTL)
	case ttl == "" && d.Expires:
		query.Set("ttl", "keep")
	case ttl != "" && ttl != noTTL:
		duration, err := client.ParseTTL(ttl)
		if err != nil {
			return nil, errkind.Errorf(errkind.ErrBadParameter, "The TTL %v, or %s, not %q.",
				err, noTTL, errkind.Truncate(d.TTL))
		}
		query.Set("ttl", duration.String())
	}
	return query, nil
}

// headers returns the headers of the PUT that stores d.
func (d *draft) headers() http.Header {
	h := http.Header{"Content-Type": {d.Type}}
	if d.ETag == "" {
		h.Set("If-None-Match", "*")
	} else {
		h.Set("If-Match", d.ETag)
	}
	return h
}

// isStoredAs reports whether saving d would not change the current value, as happens when a form is
// submitted twice.
func (d *draft) isStoredAs(current *value, now time.Time) bool {
	if current == nil || !d.KeepsValue && (string(current.Data) != d.Text || current.ContentType != d.Type) {
		return false
	}
	query, _ := d.query() // it has been checked
	ttl, err := time.ParseDuration(query.Get("ttl"))
	if err != nil { // the draft keeps the expiry time, or wants none
		return query.Has("ttl") != current.Ends.IsZero()
	}
	return now.Add(ttl).Sub(current.Ends).Abs() <= maxResubmitDelay
}

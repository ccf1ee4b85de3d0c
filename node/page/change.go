package page

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/web"
)

// maxDraft is the size in bytes of the largest form with a text. Forms take up to six characters
// for a byte. So every value that nodes accept by default fits, and a value that is slightly too
// large is rejected with its text still on the page.
const maxDraft = 8 << 20

// draft is the text that a user has typed for a key.
type draft struct {
	Text, Type string
	// ETag is that of the value that the draft replaces. It is empty if there was none.
	ETag string
	// Ends is when that value expires, in the format of RFC 3339. It is empty if it does not.
	Ends string
	// CRLF is set if the lines of the value end with CR LF. Browsers send all texts in this form,
	// so the draft has to remember it.
	CRLF bool
}

// valuePage is the page of one key.
type valuePage struct {
	dialog
	MayWrite bool   // the user may change and delete the value
	Error    string // why a change was not made
	Current  *value // nil if there is none, or if it is unknown
	Draft    *draft // the content of the text field; nil if there is no text field
	ShowBoth bool   // the draft is not the current value, so the page shows both
}

// newValuePage returns the page of key for the user who sent r, without a value.
func (p *Page) newValuePage(r *http.Request, key string) valuePage {
	v := valuePage{dialog: p.newDialog(key), MayWrite: p.api.MayWrite(r)}
	v.Key, v.Command = key, keyCommand("get", key, p.commandOptions())
	return v
}

// showValue serves the page of a key. To resolve a conflict, the request has the ETag of all values
// of the key.
func (p *Page) showValue(w *web.Response, r *http.Request) error {
	key, etag, err := parseKeyQuery(r)
	if err != nil {
		return err
	}
	current, err := p.readValue(w, r, key)
	if err != nil {
		return err
	}
	v := p.newValuePage(r, key)
	v.Current = current
	if v.MayWrite {
		v.Draft = newDraft(current)
	}
	if isConflictETag(etag) && v.Draft != nil { // that of a single value may be old
		v.Draft.ETag = etag
	}
	return sendPage(w, http.StatusOK, "value", v)
}

// isConflictETag reports whether etag stands for all values of a key. A write with it resolves a
// conflict.
func isConflictETag(etag string) bool { return strings.Contains(etag, "+") }

// newDraft returns a draft of the current value, or an empty one if that is nil. It returns nil if
// a text field cannot hold the value.
func newDraft(current *value) *draft {
	switch {
	case current == nil:
		return &draft{Type: web.PlainText}
	case !current.IsText():
		return nil
	}
	d := &draft{Text: current.Text(), Type: current.ContentType, CRLF: strings.Contains(current.Text(), "\r\n")}
	d.replace(current)
	return d
}

// replace makes d replace the current value, or none if that is nil.
func (d *draft) replace(current *value) {
	d.ETag, d.Ends = "", ""
	if current == nil {
		return
	}
	d.ETag = current.ETag
	if !current.Ends.IsZero() {
		d.Ends = current.Ends.Format(time.RFC3339)
	}
}

// parseDraft returns the draft in a form.
func parseDraft(fields url.Values) *draft {
	d := &draft{
		Text: strings.ReplaceAll(fields.Get("text"), "\r\n", "\n"), Type: cmp.Or(strings.TrimSpace(fields.Get("type")), web.PlainText),
		ETag: fields.Get("etag"), Ends: fields.Get("ends"), CRLF: fields.Get("crlf") != "",
	}
	if d.CRLF {
		d.Text = strings.ReplaceAll(d.Text, "\n", "\r\n")
	}
	return d
}

// putPath returns the path of a PUT that keeps the expiry at ends, which is empty for a value that
// does not expire. If that time has passed, the condition of the PUT fails, since the old value is
// gone.
func putPath(key, ends string) string {
	expiry, err := time.Parse(time.RFC3339, ends)
	if err != nil {
		return "/" + key
	}
	return "/" + key + "?ttl=" + max(client.MinTTL, time.Until(expiry)).String()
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

// saveValue stores a draft if the value has not changed since the draft was made. Otherwise the
// user gets the draft back.
func (p *Page) saveValue(w *web.Response, r *http.Request) error {
	fields, key, err := p.readKeyForm(w, r, maxDraft)
	if err != nil {
		return err
	}
	if fields.Has("pick") {
		return p.pickValue(w, r, key, fields)
	}
	d, v := parseDraft(fields), p.newValuePage(r, key)
	put := p.api.SendSubRequest(w, r, http.MethodPut, putPath(key, d.Ends), d.headers(), []byte(d.Text))
	defer put.Close()
	switch {
	case put.Err == nil:
		return v.sendSaved(w, newValue(put, []byte(d.Text), d.Type))
	case errors.Is(put.Err, web.ErrPrecondition):
		v.Draft = d
		return p.showChanged(w, r, v)
	}
	v.Draft, v.Error = d, "Your text was not saved, but is still in the form below. "+web.Detail(put.Err)
	return sendPage(w, put.Status, "value", v)
}

// sendSaved sends the page after its draft was saved as current.
func (v valuePage) sendSaved(w *web.Response, current *value) error {
	v.Current, v.Draft, v.Text = current, newDraft(current), []string{"Saved."}
	return sendPage(w, http.StatusOK, "value", v)
}

// showChanged shows the current value to a user whose draft came too late, and lets the draft
// replace it.
func (p *Page) showChanged(w *web.Response, r *http.Request, v valuePage) error {
	current, err := p.readValue(w, r, v.Key)
	d := v.Draft
	if err != nil { // saving again leads here again
		v.Error = "This value was changed since you opened it, so your text was not saved. The current value cannot be read: " + web.Detail(err)
		return sendPage(w, http.StatusPreconditionFailed, "value", v)
	}
	if isConflictETag(d.ETag) {
		if all := p.findConflict(w, r, v.Key); all != nil {
			d.ETag = all.ETag
			v.Current, v.ShowBoth = current, current != nil
			v.Error = "The values of this key were changed since you opened it, so your text was not saved. Look up the key to see all values, or save again to replace them."
			return sendPage(w, http.StatusPreconditionFailed, "value", v)
		}
	}
	if current != nil && current.Text() == d.Text && current.ContentType == d.Type { // sent twice
		return v.sendSaved(w, current)
	}
	d.replace(current)
	v.Current, v.ShowBoth = current, current != nil
	v.Error = "This value was changed since you opened it, so your text was not saved. Below is the current value, followed by your text. Save again to replace the current value."
	if current == nil {
		v.Error = "This value was deleted or has expired since you opened it, so your text was not saved. Save again to store it anyway."
	}
	return sendPage(w, http.StatusPreconditionFailed, "value", v)
}

// showDeleteQuestion serves the question before a value is deleted.
func (p *Page) showDeleteQuestion(w *web.Response, r *http.Request) error {
	key, etag, err := parseKeyQuery(r)
	if err != nil {
		return err
	}
	question := p.newDialog(fmt.Sprintf("Delete %s?", key))
	question.Text = []string{"This deletes the key on all members. If another client changes the value first, nothing is deleted."}
	question.Action, question.Key, question.ETag, question.Back = deletePath, key, etag, valuePath(key)
	question.Command = keyCommand("delete", key, p.commandOptions())
	if p.api.MayWrite(r) {
		question.Button, question.Danger = "Delete key", true
	} else {
		question.Text = append(question.Text, "Your token does not allow this. Run the command with a write token.")
	}
	return question.send(w)
}

// deleteValue deletes a value if it has not changed since the user saw it.
func (p *Page) deleteValue(w *web.Response, r *http.Request) error {
	fields, key, err := p.readKeyForm(w, r, maxForm)
	if err != nil {
		return err
	}
	deleted := p.api.SendSubRequest(w, r, http.MethodDelete, "/"+key, http.Header{"If-Match": {fields.Get("etag")}}, nil)
	defer deleted.Close()
	if errors.Is(deleted.Err, web.ErrPrecondition) {
		v := p.newValuePage(r, key)
		if v.Current, err = p.readValue(w, r, key); err != nil {
			return err
		}
		if v.Current != nil {
			v.Draft, v.Error = newDraft(v.Current), "This value was changed since you opened it, so it was not deleted. Below is the current value."
			if isConflictETag(fields.Get("etag")) {
				v.Error = "The values of this key were changed since you opened it, so nothing was deleted. Look up the key to see all values."
			}
			return sendPage(w, http.StatusPreconditionFailed, "value", v)
		}
	} else if deleted.Err != nil {
		return deleted.Err
	}
	return p.sendResult(w, "Deleted", key+" was deleted.", keysPath)
}

package page

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// parseOrigin returns the position in the key list from which the user chose to delete key. from is
// its query string. If it is empty or invalid, the result is the key's folder.
func parseOrigin(from, key string) position {
	query, err := url.ParseQuery(from)
	if err != nil || from == "" {
		return position{Prefix: folderOf(key)}
	}
	return position{Prefix: query.Get("prefix"), After: query.Get("after"), Flat: query.Has("flat")}
}

// showDeletePrompt serves the confirmation prompt for deleting a key.
func (p *Page) showDeletePrompt(w *web.Response, r *http.Request, parameters map[string]string) error {
	key, err := parseKey(parameters["key"])
	if err != nil {
		return err
	}
	question := p.newDialog(w, sectionKeys, fmt.Sprintf("Delete %s?", quoteName(p.wholeName(w, r, key))))
	question.Text = []string{
		"This deletes the key on all members. If another client changes the value first, nothing is deleted.",
	}
	question.Action = deletePath
	question.Key = key
	question.ETag = parameters["etag"]
	question.Back = valuePath(key)
	if from, isFromList := parameters["from"]; isFromList {
		question.From = from
		question.Back = parseOrigin(from, key).Path()
	}
	question.Command = keyCommand("delete", key, p.commandOptions())
	if mayWrite(w) {
		question.Button = "Delete key"
		question.Danger = true
	} else {
		question.Text = append(question.Text, "Your token does not allow this. Run the command with a write token.")
	}
	return question.send(w)
}

// deleteValue deletes a value if it has not changed since the user saw it, and returns to the list.
func (p *Page) deleteValue(w *web.Response, r *http.Request, fields url.Values) error {
	key, err := parseKey(fields.Get("key"))
	if err != nil {
		return err
	}
	name := quoteName(p.wholeName(w, r, key)) // the delete removes a long name
	condition := http.Header{"If-Match": {fields.Get("etag")}}
	deleted := p.api.SendSubRequest(w, r, http.MethodDelete, "/"+key, condition, nil)
	defer deleted.Close()
	if errors.Is(deleted.Err, errkind.ErrPrecondition) { // the key has changed, or is already gone
		switch current, err := p.readValue(w, r, key); {
		case err != nil:
			return err
		case current != nil:
			return p.showNotDeleted(w, r, key, fields.Get("etag"), current)
		}
	} else if deleted.Err != nil {
		return deleted.Err
	}
	list, _ := p.listKeys(w, r, parseOrigin(fields.Get("from"), key)) // the delete succeeded even if the listing fails
	list.Text = []string{name + " was deleted."}
	list.Location = list.Path()
	return sendPage(w, http.StatusOK, "keys", list)
}

// showNotDeleted shows the current value of a key that no longer has the ETag that the user saw.
func (p *Page) showNotDeleted(w *web.Response, r *http.Request, key, etag string, current *value) error {
	v := p.newValuePage(w, r, key)
	v.show(current)
	v.Error = "This value was changed since you opened it, so it was not deleted. Below is the current value."
	if isConflictETag(etag) {
		v.Error = "The values of this key were changed since you opened it, so nothing was deleted. " +
			"Look up the key to see all values."
	}
	return v.send(w, http.StatusPreconditionFailed)
}

package keyfile

import (
	"strings"

	"github.com/protocol7/snakes/node/internal/http/web"
)

// Losses counts the entries that an import of the written file would not reproduce, by cause.
type Losses struct {
	TTLs         int // the value has an expiry time
	Collections  int // the value is a hash, set, sorted set or list, and is written as JSON text
	ContentTypes int // the value has any other content type than plain text
	Names        int // the key is renamed to a variable name
	Folders      int // the value is empty and its key ends with a slash, which is a folder in Consul
}

// Losses returns the losses among the entries written so far.
func (w *Writer) Losses() Losses { return w.losses }

func (w *Writer) countLosses(e Entry) {
	if w.format == Lines {
		return
	}
	if !e.ExpiresAt.IsZero() {
		w.losses.TTLs++
	}
	if e.CollectionType() != "" {
		w.losses.Collections++
	} else if e.Type != "" && e.Type != web.PlainText {
		w.losses.ContentTypes++
	}
	if w.format == Env && !envName.MatchString(e.Key) {
		w.losses.Names++
	}
	if w.format == Consul && len(e.Value) == 0 && strings.HasSuffix(e.Key, "/") {
		w.losses.Folders++
	}
}

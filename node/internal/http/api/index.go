package api

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"text/tabwriter"

	"github.com/protocol7/snakes/node/internal/http/web"
)

// indexText is the plain-text list of endpoints that GET /-/ returns.
var indexText = sync.OnceValue(func() []byte {
	var b bytes.Buffer
	b.WriteString("snakes: a replicated key-value store\n\n")
	t := tabwriter.NewWriter(&b, 0, 0, 1, ' ', 0)
	for i := range routes {
		if r := &routes[i]; r.Path != "/" { // GET / is the same as GET /-/
			fmt.Fprintf(t, "%s\t%s\t%s\n", r.Methods[0], r.describeUsage(), stripLinks(r.Summary))
		}
	}
	_ = t.Flush() // writing to a buffer does not fail
	b.WriteString(`
A KEY is a URL-encoded name of 1 to 255 characters, such as greeting or user/ann@example.com.
The web UI is at /-/ui/
`)
	return b.Bytes()
})

// describeUsage returns the path and parameters of r as a usage line, such as /KEY[?r=&seen=].
func (r *Route) describeUsage() string {
	var required, optional []string
	for _, p := range r.Query {
		into := &optional
		text := p.Name + "="
		if p.Required {
			into = &required
		}
		if words, _ := p.Schema["enum"].([]string); len(words) > 0 {
			text += words[0]
		}
		*into = append(*into, text)
	}
	path := strings.NewReplacer("{key}", "KEY", "{member}", "NAME-OR-ID", "{number}", "NUMBER").Replace(r.Path)
	next := "?"
	if required != nil {
		path = path + "?" + strings.Join(required, "&")
		next = "&"
	}
	if optional != nil {
		path += "[" + next + strings.Join(optional, "&") + "]"
	}
	return path
}

func (a *API) getIndex(w *web.Response, r *http.Request, _ arguments) error {
	w.Header().Add("Vary", "Accept")
	if web.WantsHTML(r) {
		w.Header().Set("Location", PagePath)
		w.WriteHeader(http.StatusSeeOther)
		return nil
	}
	return w.Send(http.StatusOK, web.PlainText, indexText())
}

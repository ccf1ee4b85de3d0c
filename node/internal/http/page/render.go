package page

import (
	"bytes"
	"fmt"
	"html/template"
	"io"
	"reflect"
	"time"

	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/verdict"
)

var templates = template.Must(template.New("").Funcs(template.FuncMap{
	"ago":        formatAge,
	"agoSeconds": text.AgoSeconds,
	"asset":      assetPath,
	"brief":      formatMillisBriefly,
	"class":      className,
	"clock":      formatClock,
	"command":    keyCommand,
	"count":      func(n any) string { return formatCount(toInt64(n)) },
	"day":        formatDay,
	"facts":      sortFacts,
	"headline":   headline,
	"height":     func() int { return plotHeight },
	"icon":       func(word verdict.Word) string { return assetPath(iconName(word)) },
	"ms":         formatMillis,
	"name":       displayName,
	"plots":      drawPlots,
	"quantity":   formatQuantity,
	"rate":       formatRate,
	"scarce":     isNearlyFull,
	"shortNames": shortNames,
	"signed":     formatSignedMillis,
	"size":       func(n any) string { return formatSize(toInt64(n)) },
	"sizeLike":   formatSizeLike,
	"stamp":      func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
	"title":      windowTitle,
	"ttl":        formatTTL,
	"valuePath":  valuePath,
	"when":       formatRecent,
	"width":      func() int64 { return plotWidth },
}).ParseFS(files, "files/*.html"))

// toInt64 converts any integer type. Templates cannot call generic functions.
func toInt64(n any) int64 { return reflect.ValueOf(n).Convert(reflect.TypeFor[int64]()).Int() }

// partNames lists the ids of all parts. Each is rendered by the template of the same name.
var partNames = []string{"verdict", "facts", "members", "matrix", "traffic", "actions", "events"}

// windowTitle returns the browser title of the overview.
func windowTitle(s state) string {
	return fmt.Sprintf("%s · snakes on %s", headline(s.Verdict), s.Self)
}

// writePage writes the overview to w. If findKey is not nil, it is called to look up a key. That
// may be slow, so writePage first writes and flushes everything above the result. Any error comes
// from w.
func writePage(w io.Writer, s state, flush func(), findKey func() lookup) error {
	var b bytes.Buffer
	render(&b, "top", s)
	var found lookup
	if findKey != nil {
		if _, err := b.WriteTo(w); err != nil {
			return fmt.Errorf("write page: %w", err)
		}
		flush()
		found = findKey()
	}
	render(&b, "lookup", struct {
		state
		Lookup lookup
	}{s, found})
	render(&b, "bottom", s)
	if _, err := b.WriteTo(w); err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	return nil
}

// renderParts renders the parts of the overview, by id.
func renderParts(s state) map[string]string {
	parts := make(map[string]string, len(partNames))
	var b bytes.Buffer
	for _, name := range partNames {
		b.Reset()
		render(&b, name, s)
		parts[name] = b.String()
	}
	return parts
}

func render(b *bytes.Buffer, name string, data any) {
	if err := templates.ExecuteTemplate(b, name, data); err != nil {
		panic(err) // impossible: a buffer accepts everything, and tests execute all templates
	}
}

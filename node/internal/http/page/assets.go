package page

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/verdict"
)

//go:embed files
var files embed.FS

// policy is the content security policy of all pages. It allows resources only from the node
// itself.
const policy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// asset is a static file. Its name includes a hash of its content.
type asset struct {
	name, contentType string
	content           []byte
}

// assets maps the names that the templates use to assets.
var assets = func() map[string]asset {
	all := make(map[string]asset)
	add := func(name, contentType string, content []byte) {
		extension := path.Ext(name)
		sum := sha256.Sum256(content)
		hashed := fmt.Sprintf("%s-%x%s", strings.TrimSuffix(name, extension), sum[:6], extension)
		all[name] = asset{hashed, contentType, content}
	}
	for name, contentType := range map[string]string{
		"page.css": "text/css; charset=utf-8", "page.js": "text/javascript; charset=utf-8",
	} {
		content, err := files.ReadFile("files/" + name)
		if err != nil {
			panic(err) // impossible: the file is embedded
		}
		add(name, contentType, content)
	}
	for _, word := range append([]verdict.Word{"", warning}, verdict.Words...) {
		add(iconName(word), "image/svg+xml", drawIcon(word))
	}
	return all
}()

// build identifies the assets of this release.
func build() string { return assets["page.css"].name + assets["page.js"].name }

// serveAsset serves an asset, which clients may cache forever.
func serveAsset(w *web.Response, r *http.Request, _ map[string]string) error {
	name := strings.TrimPrefix(web.Path(r), api.PagePath)
	for _, a := range assets {
		if a.name == name {
			w.Header().Set("Cache-Control", "private, max-age=31536000, immutable")
			return w.Send(http.StatusOK, a.contentType, a.content)
		}
	}
	return errkind.Errorf(errkind.ErrNoResource, "This path does not exist. The web UI is at %s.", api.PagePath)
}

// assetPath returns the path of the asset that templates call name.
func assetPath(name string) string { return api.PagePath + assets[name].name }

func iconName(word verdict.Word) string { return "icon-" + className(word) + ".svg" }

// drawIcon returns the icon for a verdict: a snake with a badge that has its own shape and colour.
func drawIcon(word verdict.Word) []byte {
	badge := map[verdict.Word]string{
		verdict.OK: `<circle cx="23" cy="23" r="8" fill="#2da567"/>` +
			`<path d="M19 23l3 3 5-6" fill="none" stroke="#fff" stroke-width="2.4"/>`,
		warning: `<circle cx="23" cy="23" r="8" fill="#e0a100"/>` +
			`<path d="M23 18v6m0 1.500v2" fill="none" stroke="#241a00" stroke-width="2.400"/>`,
		verdict.Degraded: `<path d="M23 13l9 17H14z" fill="#f76b15"/>` +
			`<path d="M23 19v6m0 1.500v2" fill="none" stroke="#241a00" stroke-width="2.400"/>`,
		verdict.Insecure: `<circle cx="23" cy="23" r="7" fill="none" stroke="#e0a100" stroke-width="4" ` +
			`stroke-dasharray="33 11"/>`,
		verdict.Split: `<path d="M14 15h7v16h-7z" fill="#e5484d"/><path d="M25 15h7v16h-7z" fill="#e5484d"/>`,
		verdict.NoWrites: `<path d="M18.500 14h9L32 18.500v9L27.500 32h-9L14 27.500v-9z" fill="#e5484d"/>` +
			`<path d="M18 23h10" stroke="#fff" stroke-width="3"/>`,
	}[word]
	const snake = `<path d="M3 20c4 4 8 1 9-4s5-9 9-7 6 0 6-3" fill="none" stroke="#7b8a83" stroke-width="4.500" ` +
		`stroke-linecap="round"/>`
	return []byte(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32">` + snake + badge + "</svg>\n")
}

// warning is the headline of a cluster that works, but has a problem that needs attention.
const warning verdict.Word = "WARNING"

// headline returns the word that the overview shows for v. It is never OK if there is a warning.
func headline(v verdict.Verdict) verdict.Word {
	if v.Word == verdict.OK && v.Severity == verdict.SeverityWarning {
		return warning
	}
	return v.Word
}

// className returns the CSS class of a verdict, or "none" for other words.
func className(word verdict.Word) string {
	if word != warning && !slices.Contains(verdict.Words, word) {
		return "none"
	}
	return strings.ToLower(strings.ReplaceAll(string(word), " ", ""))
}

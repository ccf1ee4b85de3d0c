package page

import (
	"net/http"

	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

// The sections of the UI, each identified by its path.
const (
	sectionOverview  = api.PagePath
	sectionKeys      = keysPath
	sectionDatabases = api.PagePath + "databases"
	sectionClients   = api.PagePath + "clients"
	sectionEvents    = api.PagePath + "events"
)

// link is a link in the navigation or the breadcrumbs.
type link struct{ Name, Path string }

// banner is the header of every page.
type banner struct {
	Self, Cluster string
	Token         string // the name of the user's token, if it has one
	Section       string // the current section
	MayRead       bool   // the user may read keys
}

// newBanner returns the banner for the current user.
func (p *Page) newBanner(w *web.Response, section string) banner {
	return banner{p.api.Name(), p.api.Cluster.Snapshot().Cluster, w.Grant.Name, section, w.Grant.Role >= token.Read}
}

// mayWrite reports whether the current user may change keys.
func mayWrite(w *web.Response) bool { return w.Grant.Role >= token.Write }

// Links returns the sections that the user may open.
func (b banner) Links() []link {
	links := []link{{"Overview", sectionOverview}}
	if b.MayRead {
		links = append(links, link{"Keys", sectionKeys})
	}
	return append(links,
		link{"Databases", sectionDatabases}, link{"Clients", sectionClients}, link{"Events", sectionEvents})
}

// dialog is a page with a confirmation prompt or a result. All pages except the overview embed one.
type dialog struct {
	Banner banner
	Title  string
	Text   []string // paragraphs
	// Button is the label of the button that sends a POST to Action, with Member, or with Key, ETag
	// and From. It is empty if there is nothing to do.
	Button, Action, Member, Key, ETag, From string
	// Node is the id of the only node that may execute the form. It is empty if any node may.
	Node string

	Danger  bool   // the action cannot be undone
	Force   string // the label of a check box; empty if there is none
	Command string // the equivalent command; empty if there is none
	Back    string // where to return; empty means the overview
	// Location is the address at which a GET shows the result of a POST. The script puts it in the
	// address bar, so that reloading the page does not submit the form again.
	Location string
	// IsSaved reports that the submitted draft was stored, so that the script does not restore it.
	IsSaved bool
}

// newDialog returns a dialog for the current user.
func (p *Page) newDialog(w *web.Response, section, title string) dialog {
	return dialog{Banner: p.newBanner(w, section), Title: title}
}

// sendResult reports the outcome of a form. back is as in dialog.
func (p *Page) sendResult(w *web.Response, title, text, back string) error {
	result := p.newDialog(w, "", title)
	result.Text = []string{text}
	result.Back = back
	return result.send(w)
}

func (d dialog) send(w *web.Response) error { return sendPage(w, http.StatusOK, "dialog", d) }

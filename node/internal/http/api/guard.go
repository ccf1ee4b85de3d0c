package api

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/inprocess"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/node/token"
)

// Guard authenticates and authorizes requests by their origin and token. It checks roles, and
// leaves scopes to package access. The zero value suits a node that other machines cannot reach.
type Guard struct {
	// TLS requires clients to use TLS.
	TLS bool
	// LookupToken returns the grant of a token. If it is nil, every client may read and write, and
	// admin requests must come from this machine.
	LookupToken func(text string) token.Grant
	// ConfirmToken checks the result of LookupToken against the cluster. It may be nil without stored tokens.
	ConfirmToken tokenstore.ConfirmFunc
	// Hosts lists this node's own host names in lower case, in addition to the loopback names.
	Hosts []string
	// LoopbackOnly is set if the node listens only on loopback. Requests for other host names are
	// then rejected.
	LoopbackOnly bool
	// Exposed is set if any host on the network can join the cluster.
	Exposed bool
	// Origins lists the sites that may make cross-origin requests for keys.
	Origins Origins
	// Sender classifies the local user that sent a request. The default is [web.SenderOf].
	Sender func(r *http.Request) web.Sender
}

// sameOrigin rejects cross-origin requests from browsers. It is never modified.
var sameOrigin = http.NewCrossOriginProtection()

// Check returns an error if r must not reach its handler. It does not read the body. Requests
// between nodes also pass a second guard, in package peer.
func (g *Guard) Check(w *web.Response, r *http.Request) error {
	if inprocess.IsRequest(r) {
		w.Grant = g.grantOf(r)
		return nil
	}
	if g.TLS && r.TLS == nil {
		return errkind.ErrPlainHTTP
	}
	if err := g.checkHost(r); err != nil {
		return err
	}
	if !g.allowsPage(w, r, r.Method) && sameOrigin.Check(r) != nil {
		return errkind.Errorf(errkind.ErrForbidden,
			"Cross-origin request rejected. In a browser, only this node's web UI can make changes, "+
				"and only origins listed in --allow-origin can change keys.")
	}
	if web.IsPeer(r) {
		return nil
	}
	return g.authorize(w, r)
}

// authorize sets w.Grant, and returns an error if its role is insufficient for r.
func (g *Guard) authorize(w *web.Response, r *http.Request) error {
	need := w.RequiredRole(r.Method, r)
	w.Grant = g.grantOf(r)
	if err := g.confirmToken(w, r, need, initialNeed(r, need)); err != nil {
		return err
	}
	switch {
	case w.Grant.Role >= need:
		return nil
	case g.LookupToken != nil:
		return refuseToken(w, r, need)
	case g.isLocalOperator(r): // only checked if necessary, because it is slow
		w.Grant.Role = token.Admin
		return nil
	}
	return g.refuseRemoteAdmin(r)
}

// initialNeed returns the need of a request as far as it is known before parsing. The routes of the API raise it later,
// whereas the web UI accesses keys at the default consistency level.
func initialNeed(r *http.Request, role token.Role) tokenstore.Need {
	if role >= token.Read && IsPage(r) {
		return tokenstore.NeedsMajority
	}
	return tokenstore.ReadsLocally
}

// confirmToken updates w.Grant for a request that requires the given role. It returns an error if the token is
// invalid, or if this node cannot determine that.
func (g *Guard) confirmToken(w *web.Response, r *http.Request, role token.Role, need tokenstore.Need) (err error) {
	if g.ConfirmToken == nil || role == token.None {
		return nil
	}
	text, _ := tokenOf(r)
	w.Grant, err = g.ConfirmToken(r.Context(), text, w.Grant, need)
	if err == nil && w.Grant.Role == token.None {
		return refuseToken(w, r, role)
	}
	return err
}

// refuseRemoteAdmin returns the error for an admin request to a node without tokens that is not from
// a local administrator.
func (g *Guard) refuseRemoteAdmin(r *http.Request) error {
	if g.senderOf(r) == web.SenderHidden {
		return errkind.Errorf(errkind.ErrForbidden, "This node cannot distinguish login users from service accounts, "+
			"because it runs in a user namespace (systemd's PrivateUsers=, or a container). "+
			"Send admin requests as root or as the node's user, "+
			"or start the node with --token-file and send an admin token.")
	}
	return errkind.Errorf(errkind.ErrForbidden, "Admin requests, which change the cluster or copy all its data, "+
		"are accepted only from this machine and not through a proxy. "+
		"Send the request to localhost on the node's machine as root, the node's user or a login user, "+
		"or start the node with --token-file and send an admin token.")
}

// grantOf returns the grant of the token in r. Without tokens, every client may write. The
// application that embeds this node is an admin.
func (g *Guard) grantOf(r *http.Request) token.Grant {
	if inprocess.IsRequest(r) {
		return token.Grant{Role: token.Admin, Name: "in-process"}
	}
	if g.LookupToken == nil {
		return token.Grant{Role: token.Write}
	}
	text, _ := tokenOf(r)
	return g.LookupToken(text)
}

// roleOf returns the role of the client that sent r. Without tokens, a person on this machine is an
// admin, and every client may write.
func (g *Guard) roleOf(r *http.Request) token.Role {
	if g.LookupToken == nil && g.isLocalOperator(r) {
		return token.Admin
	}
	return g.grantOf(r).Role
}

// MayChangeCluster reports whether the client that sent r has the admin role.
func (g *Guard) MayChangeCluster(r *http.Request) bool { return g.roleOf(r) >= token.Admin }

// localIP returns the address on which r arrived, or the zero address if r has no connection.
func localIP(r *http.Request) netip.Addr {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if local == nil {
		return netip.Addr{}
	}
	return local.AddrPort().Addr().Unmap()
}

// LivePath is the stream of updates for an open page of the web UI.
const LivePath = PagePath + "live"

// refuseToken sets the authentication challenge for a request that lacks the needed role, and
// returns the error.
func refuseToken(w *web.Response, r *http.Request, need token.Role) error {
	const bearer = `Bearer realm="snakes"`
	const basic = `Basic realm="snakes: any name, and a token as the password", charset="UTF-8"`
	h := w.Header()
	if role := w.Grant.Role; role != token.None {
		h.Set("WWW-Authenticate", bearer+`, error="insufficient_scope"`)
		return errkind.Errorf(errkind.ErrForbidden,
			"This request requires a token with the %s role, but the token has the %s role.", need, role)
	}
	// An open page reports a revoked token itself. A prompt would hold up the response, as if the node were down.
	// The browser forgets a rejected password, so the HEAD request with which the page then checks the status has none.
	_, hasToken := tokenOf(r)
	isBackground := r.URL.Path == LivePath && (hasToken || r.Method == http.MethodHead)
	if IsPage(r) && !isBackground {
		h.Set("WWW-Authenticate", basic) // the browser prompts for a password, and sends it with all requests of the UI
		return errkind.Errorf(errkind.ErrUnauthorized,
			"This page requires a token. Enter it as the password, with any user name.")
	}
	challenge := bearer
	message := "This request requires a token: send it as a header, Authorization: Bearer TOKEN."
	if hasToken {
		challenge += `, error="invalid_token"`
		message = "The token is not valid on this node."
	} else if _, _, hasPassword := r.BasicAuth(); hasPassword {
		message = "The password was ignored, because it counts only in the web UI, and in requests for a key that " +
			"have no header of a browser. " + message
	}
	h.Set("WWW-Authenticate", challenge)
	if acceptsPassword(r) && !isBackground {
		h.Add("WWW-Authenticate", basic) // wget and Python's urllib send a password only after this challenge
	}
	return errkind.Errorf(errkind.ErrUnauthorized, "%s", message)
}

// tokenOf returns the token of r.
func tokenOf(r *http.Request) (text string, present bool) {
	scheme, text, found := strings.Cut(r.Header.Get("Authorization"), " ")
	if found && strings.EqualFold(scheme, "Bearer") { // RFC 9110, section 11.1
		return text, true
	}
	if _, password, ok := r.BasicAuth(); ok && acceptsPassword(r) {
		return password, true
	}
	return "", false
}

// acceptsPassword reports whether the password of basic authentication counts as the token of r.
// Browsers send it automatically, even on behalf of other sites, so theirs counts only in the web UI.
// Other clients may also use a password for a key, because Terraform has no other way to send a token.
func acceptsPassword(r *http.Request) bool {
	path := web.Path(r)
	isForKey := path == valuePath || !strings.HasPrefix(path, "/-/")
	return IsPage(r) || isForKey && !mayBeBrowser(r)
}

// mayBeBrowser reports whether r has any sign of a browser. No single sign suffices: browsers omit
// Sec-Fetch-Site over plain HTTP and Origin in most GET requests, and users can change User-Agent.
func mayBeBrowser(r *http.Request) bool {
	h := r.Header
	languages := h["Accept-Language"]
	hasLanguage := languages != nil && !slices.Equal(languages, []string{"*"}) // Node.js's fetch sends "*"
	return h["Origin"] != nil || h["Sec-Fetch-Site"] != nil || h["Referer"] != nil || hasLanguage ||
		strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

// PagePath is the path of the web UI, and the prefix of all its resources.
const PagePath = "/-/ui/"

// IsPage reports whether r is for the web UI or one of its resources.
func IsPage(r *http.Request) bool {
	path := web.Path(r)
	return path == strings.TrimSuffix(PagePath, "/") || strings.HasPrefix(path, PagePath)
}

// isLocalOperator reports whether a person sent r directly from this machine, rather than through a
// proxy.
//
// A proxy is recognized by its forwarding headers, by HTTP/1.0, by a foreign host name or, on
// Linux, by running under a service account. A proxy with none of these signs is mistaken for a
// local client. The host name check also stops DNS rebinding.
func (g *Guard) isLocalOperator(r *http.Request) bool {
	if inprocess.IsRequest(r) {
		return true
	}
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || !r.ProtoAtLeast(1, 1) || !g.isOwnHost(r) {
		return false
	}
	for name := range r.Header {
		if name == "Forwarded" || name == "Via" || name == "X-Real-Ip" || strings.HasPrefix(name, "X-Forwarded-") {
			return false
		}
	}
	// A request whose source and destination addresses are equal has never left this machine.
	from := remote.Addr().Unmap()
	if !from.IsLoopback() && from != localIP(r) {
		return false
	}
	sender := g.senderOf(r)
	return sender == web.SenderPerson || sender == web.SenderUnknown
}

func (g *Guard) senderOf(r *http.Request) web.Sender {
	if g.Sender == nil {
		return web.SenderOf(r)
	}
	return g.Sender(r)
}

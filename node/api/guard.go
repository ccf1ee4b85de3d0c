package api

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/web"
)

// Guard decides which requests are served, by where they come from and the token that they have.
// The zero value is for a node that other machines cannot reach.
type Guard struct {
	// TLS: clients must use TLS.
	TLS bool
	// LookupToken returns what the holder of a token may do. If it is nil, every client may do
	// everything, but requests that need an admin must come from this machine.
	LookupToken func(text string) token.Grant
	// Hosts are the names, in lower case, by which programs on this machine reach this node,
	// besides those of loopback.
	Hosts []string
	// LoopbackOnly: the node listens on loopback alone, so requests for any other name are refused.
	LoopbackOnly bool
	// Exposed: any program on the network can join the cluster.
	Exposed bool
	// Origins are the other sites whose pages may use keys.
	Origins Origins
	// Sender returns the sender of a request from this machine; nil: web.SenderOf.
	Sender func(r *http.Request) web.Sender
}

// sameOrigin refuses requests that browsers send for pages of other sites. It never changes.
var sameOrigin = http.NewCrossOriginProtection()

// Check returns why r may not go on to its route, or nil. It reads nothing of r but the path and
// the headers. Requests between nodes have a second guard, in package peer.
func (g *Guard) Check(w *web.Response, r *http.Request) error {
	if g.TLS && r.TLS == nil {
		return errkind.ErrPlainHTTP
	}
	if !g.isExpectedHost(r) {
		return errkind.Errorf(errkind.ErrHost, "This node listens on loopback only and rejects the host name %q to prevent DNS rebinding. "+
			"Connect to localhost, configure your local proxy to send localhost as the Host header, or start the node with --advertise and this name.", web.Truncate(r.Host))
	}
	if !g.allowsPage(w, r, r.Method) && sameOrigin.Check(r) != nil {
		return errkind.Errorf(errkind.ErrForbidden, "Cross-origin request rejected. In a browser, only this node's web UI can make changes, "+
			"and only origins listed in --allow-origin can change keys.")
	}
	if web.IsPeer(r) {
		return nil
	}
	return g.authorize(w, r)
}

// authorize sets w.Grant, and returns why the client may not send r, or nil.
func (g *Guard) authorize(w *web.Response, r *http.Request) error {
	need := w.RequiredRole(r.Method, r)
	w.Grant = g.grantOf(r)
	switch {
	case w.Grant.Role >= need:
		return nil
	case g.LookupToken != nil:
		return refuseToken(w, r, need)
	case g.isLocalOperator(r): // only checked if necessary, because it is slow
		w.Grant.Role = token.Admin
		return nil
	}
	if g.senderOf(r) == web.SenderHidden {
		return errkind.Errorf(errkind.ErrForbidden, "This node cannot distinguish login users from service accounts, "+
			"because it runs in a user namespace (systemd's PrivateUsers=, or a container). "+
			"Send admin requests as root or as the node's user, or start the node with --token-file and send an admin token.")
	}
	return errkind.Errorf(errkind.ErrForbidden, "Admin requests, which change the cluster or copy all its data, "+
		"are accepted only from this machine and not through a proxy. "+
		"Send the request to localhost on the node's machine as root, the node's user or a login user, "+
		"or start the node with --token-file and send an admin token.")
}

// grantOf returns the grant of the token in r. Without tokens, every client may write.
func (g *Guard) grantOf(r *http.Request) token.Grant {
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

// MayChangeCluster reports whether the client that sent r has the role of an admin.
func (g *Guard) MayChangeCluster(r *http.Request) bool { return g.roleOf(r) >= token.Admin }

// isExpectedHost reports whether r is meant for this node. It protects a node on loopback from DNS
// rebinding: a site with a name for a loopback address would have the same origin as the node,
// but the browser sends the name of the site.
func (g *Guard) isExpectedHost(r *http.Request) bool {
	switch {
	case !g.LoopbackOnly: // on the network a node may have names that it does not know
		return true
	case r.Host == "": // browsers always send a name
		return true
	}
	return g.isOwnHost(r) || g.isFromReverseProxy(r)
}

// isFromReverseProxy reports whether r, which came from this machine, is certainly from a reverse
// proxy and not from a browser. Such a proxy may send any name.
func (g *Guard) isFromReverseProxy(r *http.Request) bool {
	switch {
	case r.Header["Via"] != nil: // of a forward proxy, which browsers use
		return false
	case !r.ProtoAtLeast(1, 1): // the default of nginx up to 1.29.6 (proxy_http_version), and of no browser
		return true
	}
	return g.senderOf(r) == web.SenderService // no browser runs as the user of a service
}

// isOwnHost reports whether r has a name of this node on its own machine, or the address to which
// it came.
func (g *Guard) isOwnHost(r *http.Request) bool {
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.ToLower(strings.Trim(host, "[]")), ".")
	if ip, err := netip.ParseAddr(host); err == nil && (ip.Unmap().IsLoopback() || ip.Unmap() == localIP(r)) {
		return true
	}
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || slices.Contains(g.Hosts, host)
}

// localIP returns the address to which r came; the zero address without a connection.
func localIP(r *http.Request) netip.Addr {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if local == nil {
		return netip.Addr{}
	}
	return local.AddrPort().Addr().Unmap()
}

// refuseToken returns why r may not be served, which needs another role than that of its token.
func refuseToken(w *web.Response, r *http.Request, need token.Role) error {
	const challenge = `Bearer realm="snakes"`
	_, present := tokenOf(r)
	role := w.Grant.Role
	switch {
	case role == token.None && IsPage(r):
		// The browser asks for a password then, and sends it with all requests of the page.
		w.Header().Set("WWW-Authenticate", `Basic realm="snakes: any name, and a token as the password", charset="UTF-8"`)
		return errkind.Errorf(errkind.ErrUnauthorized, "This page requires a token. Enter it as the password, with any user name.")
	case !present:
		w.Header().Set("WWW-Authenticate", challenge)
		return errkind.Errorf(errkind.ErrUnauthorized, "This request requires a token: send it as a header, Authorization: Bearer TOKEN.")
	case role == token.None:
		w.Header().Set("WWW-Authenticate", challenge+`, error="invalid_token"`)
		return errkind.Errorf(errkind.ErrUnauthorized, "The token is not valid on this node.")
	}
	w.Header().Set("WWW-Authenticate", challenge+`, error="insufficient_scope"`)
	return errkind.Errorf(errkind.ErrForbidden, "This request requires a token with the %s role, but the token has the %s role.", need, role)
}

// tokenOf returns the token of r. For the operator's page alone, it may be the password of basic
// authentication: browsers send that by themselves, also for pages of other sites.
func tokenOf(r *http.Request) (text string, present bool) {
	if IsPage(r) {
		if _, password, ok := r.BasicAuth(); ok {
			return password, true
		}
	}
	scheme, text, found := strings.Cut(r.Header.Get("Authorization"), " ")
	if !found || !strings.EqualFold(scheme, "Bearer") { // RFC 9110, section 11.1
		return "", false
	}
	return text, true
}

// PagePath is the path of the operator's page, and the beginning of the paths of all that belongs
// to it.
const PagePath = "/-/ui/"

// IsPage reports whether r is for the operator's page or what belongs to it.
func IsPage(r *http.Request) bool {
	path := web.Path(r)
	return path == strings.TrimSuffix(PagePath, "/") || strings.HasPrefix(path, PagePath)
}

// isLocalOperator reports whether a person sent r by a program on this machine, not through a
// proxy. A proxy is known by its headers, by HTTP/1.0, which clients no longer use, by the name
// that it passes on, or on Linux by its user: that of a service, while administrators are root, the
// user of the node, or people. A proxy that shows none of this counts as a program. The name also
// tells pages of a site with a name that leads to this machine.
func (g *Guard) isLocalOperator(r *http.Request) bool {
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || !r.ProtoAtLeast(1, 1) || !g.isOwnHost(r) {
		return false
	}
	for name := range r.Header {
		if name == "Forwarded" || name == "Via" || name == "X-Real-Ip" || strings.HasPrefix(name, "X-Forwarded-") {
			return false
		}
	}
	// A request from the address to which it came never left this machine.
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

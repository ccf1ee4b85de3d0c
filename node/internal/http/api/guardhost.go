package api

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// privateDomains are the domains under which nobody can register a name in the public DNS: those that are
// reserved or customary for private networks, and those of Kubernetes and Consul.
var privateDomains = strings.Fields(".local .internal .home.arpa .test .lan .home .corp .localdomain .svc .consul")

// checkHost returns an error if the Host header of r is not acceptable. It protects a node from DNS rebinding,
// where a site resolves its own name to the node's address. The browser then treats the node as the same
// origin, but still sends the site's name.
func (g *Guard) checkHost(r *http.Request) error {
	switch {
	case g.LoopbackOnly && r.Host != "" && !g.isOwnHost(r) && !g.isFromReverseProxy(r): // browsers send a name
		return errkind.Errorf(errkind.ErrHost,
			"This node listens on loopback only and rejects the host name %q to prevent DNS rebinding. "+
				"Connect to localhost, configure your local proxy to send localhost as the Host header, "+
				"or start the node with --advertise and this name.", errkind.Truncate(r.Host))
	case g.LookupToken == nil && g.mayBeRebound(r):
		return errkind.Errorf(errkind.ErrHost,
			"This node has no tokens, so it rejects the host name %q from browsers, and from clients that look like "+
				"one, to prevent DNS rebinding. Use an IP address, a name without a dot, or a name that ends in "+
				"one of %s (in Kubernetes, SERVICE.NAMESPACE.svc). Alternatively, configure your proxy to send "+
				"localhost as the Host header, or start the node with --token-file.",
			errkind.Truncate(r.Host), strings.Join(privateDomains, ", "))
	}
	return nil
}

// mayBeRebound reports whether r may come from a page whose own name resolves to this node. Such a page cannot
// forge its origin, and over TLS the browser accepts only the names in this node's certificate.
func (g *Guard) mayBeRebound(r *http.Request) bool {
	// A page can imitate the User-Agent and Accept-Language of Node.js's fetch, but not its Sec-Fetch-Mode.
	mayBeDisguised := r.Header["Accept-Language"] != nil && r.Header["Sec-Fetch-Mode"] == nil
	return (mayBeBrowser(r) || mayBeDisguised) && isPublicName(hostOf(r)) && !g.isOwnHost(r) &&
		r.TLS == nil && !g.Origins.allowsOrigin(r.Header.Get("Origin"))
}

// isPublicName reports whether a website could own host, which is a result of hostOf.
func isPublicName(host string) bool {
	_, notAddress := netip.ParseAddr(host)
	isBelow := func(domain string) bool { return strings.HasSuffix(host, domain) }
	return notAddress != nil && strings.Contains(host, ".") && !slices.ContainsFunc(privateDomains, isBelow)
}

// hostOf returns the Host header of r in lower case, without a port, brackets or a final dot.
func hostOf(r *http.Request) string {
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.TrimSuffix(strings.ToLower(strings.Trim(host, "[]")), ".")
}

// isFromReverseProxy reports whether a local request certainly comes from a reverse proxy and not
// from a browser. A reverse proxy may send any host name.
func (g *Guard) isFromReverseProxy(r *http.Request) bool {
	switch {
	case r.Header["Via"] != nil: // may be a forward proxy, which a browser can use
		return false
	case !r.ProtoAtLeast(1, 1): // no browser uses HTTP/1.0, but nginx up to 1.29.6 does by default
		return true
	}
	return g.senderOf(r) == web.SenderService // no browser runs under a service account
}

// isOwnHost reports whether the Host header of r is a local name of this node, or the address on
// which r arrived.
func (g *Guard) isOwnHost(r *http.Request) bool {
	host := hostOf(r)
	if ip, err := netip.ParseAddr(host); err == nil && (ip.Unmap().IsLoopback() || ip.Unmap() == localIP(r)) {
		return true
	}
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || slices.Contains(g.Hosts, host)
}

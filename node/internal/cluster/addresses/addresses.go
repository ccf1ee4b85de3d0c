package addresses

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/text"
)

// Parse accepts HOST, HOST:PORT, an HTTP URL or an IPv6 address, and returns HOST:PORT.
func Parse(given string, defaultPort int) (string, error) {
	invalid := fmt.Errorf("%q is not HOST, HOST:PORT, http://HOST:PORT or [IPv6]:PORT", text.HidePassword(given))
	address := given
	if scheme, rest, found := strings.Cut(given, "://"); found {
		u, err := url.Parse(given)
		isHTTP := scheme == "http" || scheme == "https"
		if !isHTTP || err != nil || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
			return "", invalid
		}
		address = strings.TrimSuffix(rest, "/")
	}
	if ip, err := netip.ParseAddr(TrimBrackets(address)); err == nil {
		return net.JoinHostPort(ip.String(), strconv.Itoa(defaultPort)), nil
	}
	if port, err := strconv.ParseUint(address, 10, 16); err == nil {
		return "", fmt.Errorf("%d is a port without a host; for this machine, use 127.0.0.1:%d", port, port)
	}
	if !strings.Contains(address, ":") {
		address = net.JoinHostPort(address, strconv.Itoa(defaultPort))
	}
	host, port, err := net.SplitHostPort(address)
	n, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil || n == 0 || !hostPattern.MatchString(host) {
		return "", invalid
	}
	return net.JoinHostPort(host, port), nil
}

// TrimBrackets removes the brackets around an IPv6 address.
func TrimBrackets(host string) string {
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		return host[1 : len(host)-1]
	}
	return host
}

var hostPattern = regexp.MustCompile(`^[0-9A-Za-z.:%_-]{1,249}$`)

// IsLoopback reports whether host is a loopback address or "localhost".
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback() || strings.EqualFold(host, "localhost")
}

// IsRemote reports whether host is an IP address that this machine does not have. It returns false
// for host names.
func IsRemote(host string) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil || ip.Unmap().IsLoopback() || ip.IsUnspecified() {
		return false
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	for _, a := range own {
		if network, ok := a.(*net.IPNet); ok {
			if addr, ok := netip.AddrFromSlice(network.IP); ok && addr.Unmap() == ip.Unmap() {
				return false
			}
		}
	}
	return true
}

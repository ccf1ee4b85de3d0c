package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/textfile"
	"github.com/protocol7/snakes/node/verdict"
)

// The systemd unit, options file and data directory of the Debian package; see deploy/debian. Paths
// are relative to a root directory, which tests replace.
const (
	packageUnit    = "snakes.service"
	packageOptions = "etc/default/snakes"
	packageData    = "var/lib/snakes/data"
)

var unitDirectories = []string{"etc/systemd/system", "lib/systemd/system", "usr/lib/systemd/system"}

// localNode describes the traces that an unresponsive node has left on this machine.
type localNode struct {
	unit    string   // the systemd unit, or empty
	others  []string // member addresses from the node's data directory and options
	refused string   // an unreadable data directory; set only if no other had addresses
	bind    string   // SNAKES_BIND of the node; empty if it is not set
	port    string   // SNAKES_PORT of the node; empty if it is not set
}

// findLocalNode looks for the node of this machine: its unit, its options and its data.
func (p program) findLocalNode(root string) (found localNode) {
	for _, dir := range unitDirectories {
		if _, err := os.Stat(filepath.Join(root, dir, packageUnit)); err == nil {
			found.unit = packageUnit
		}
	}
	options := readOptions(filepath.Join(root, packageOptions))
	found.bind = cmp.Or(p.setting("SNAKES_BIND"), options["SNAKES_BIND"])
	found.port = cmp.Or(p.setting("SNAKES_PORT"), options["SNAKES_PORT"])
	directories := []string{p.setting("SNAKES_DATA"), options["SNAKES_DATA"], filepath.Join(root, packageData)}
	// In a shared working directory, another user could otherwise choose who receives the token.
	if _, err := node.SavedAddresses("data"); err != nil || p.isOwnedByCaller("data") {
		directories = slices.Insert(directories, 2, "data")
	}
	for _, dir := range directories {
		if dir == "" {
			continue
		}
		addresses, err := node.SavedAddresses(dir)
		if errors.Is(err, fs.ErrPermission) && found.refused == "" {
			found.refused = dir
		}
		found.others = append(found.others, addresses...)
	}
	if len(found.others) > 0 {
		found.refused = ""
	}
	// The seeds receive the token, so they must be parsed exactly as the node parses them. The node
	// reports invalid seeds when it starts. SRV records are not used, because DNS would then choose the
	// name that TLS verifies.
	seeds, _ := node.Config{Join: splitLists([]string{p.setting("SNAKES_JOIN"), options["SNAKES_JOIN"]})}.Seeds()
	found.others = append(found.others, seeds...)
	slices.Sort(found.others)
	found.others = slices.DeleteFunc(slices.Compact(found.others), func(address string) bool { return address == "" })
	return found
}

// readOptions parses a systemd EnvironmentFile. A file that is unreadable, or that systemd would reject
// for its encoding, yields an empty map.
func readOptions(file string) map[string]string {
	options := make(map[string]string)
	text, _ := textfile.Read(file) // without it, the node has its defaults
	for line := range strings.Lines(string(text)) {
		if name, value, isSet := strings.Cut(strings.TrimSpace(line), "="); isSet && !strings.HasPrefix(name, "#") {
			options[name] = textfile.Unquote(strings.TrimSpace(value))
		}
	}
	return options
}

// isLocal reports whether the URL server has a loopback host.
func isLocal(server string) bool {
	at, err := url.Parse(server)
	if err != nil {
		return false
	}
	ip := net.ParseIP(at.Hostname())
	return at.Hostname() == "localhost" || ip != nil && ip.IsLoopback()
}

// isRefused reports whether err is a dial error other than a timeout or cancellation.
func isRefused(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial" && !failed.Timeout() && !errors.Is(err, context.Canceled)
}

// isLocalNodeSilent reports whether the only server of c is local and err is a refused connection
// or a timeout. Other errors, such as an invalid certificate, come from a running server.
func isLocalNodeSilent(c *client.Client, err error) bool {
	return len(c.Servers()) == 1 && isLocal(c.Servers()[0]) && errors.Is(err, client.ErrUnreachable) &&
		(isRefused(err) || errors.Is(err, context.DeadlineExceeded))
}

// explainLocalNode prints troubleshooting advice for the local node to standard error, followed by
// the status according to the other members. server is the URL whose request failed with cause. The
// members are contacted with the same URL scheme.
func (r *remoteCommands) explainLocalNode(ctx context.Context, server string, cause error) error {
	found := r.findLocalNode("/")
	asked, err := url.Parse(server)
	if err != nil {
		return err
	}
	switch elsewhere := found.address(asked); {
	case !isRefused(cause):
		fmt.Fprintf(r.stderr,
			"The request to %s timed out. If a node is running there, it is hung or overloaded. Check its log.\n",
			asked.Host)
		if found.unit != "" {
			fmt.Fprintf(r.stderr, "  $ sudo journalctl -u %s -n 50\n", found.unit)
		}
	case elsewhere != asked.Host && acceptsConnections(ctx, elsewhere):
		ask := []verdict.Problem{{Command: "snakes status --server " + text.Quote(asked.Scheme+"://"+elsewhere)}}
		r.completeCommands(ask)
		fmt.Fprintf(r.stderr,
			"SNAKES_PORT or SNAKES_BIND sets a different address for the local node. Query it there:\n  $ %s\n",
			ask[0].Command)
		return nil
	default:
		fmt.Fprintf(r.stderr,
			"No node is running at %s. If the local node uses a different port or address, pass it with --server.\n",
			asked.Host)
		if found.unit != "" {
			fmt.Fprintf(r.stderr, "Otherwise start it and check its log:\n  $ sudo systemctl start %s\n"+
				"  $ sudo journalctl -u %s -n 50\n", found.unit, found.unit)
		} else {
			fmt.Fprintln(r.stderr,
				"Otherwise start it again. If it exited unexpectedly, the last lines of its output show why.")
		}
	}
	return r.printKnownMembers(ctx, found, asked.Scheme, cause)
}

// address returns the HOST:PORT on which the node is configured to listen. Unconfigured parts are
// taken from asked.
func (l localNode) address(asked *url.URL) string {
	host := asked.Hostname()
	if ip, err := netip.ParseAddr(strings.Trim(l.bind, "[]")); err == nil && !ip.IsUnspecified() {
		host = ip.String()
	}
	return net.JoinHostPort(host, cmp.Or(l.port, asked.Port()))
}

// acceptsConnections reports whether a TCP connection to address succeeds.
func acceptsConnections(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err == nil
}

// printKnownMembers prints the cluster status from the members that the local node knew, or the
// error of each member if none responds. cause is the error of the request to the local node.
func (r *remoteCommands) printKnownMembers(ctx context.Context, found localNode, scheme string, cause error) error {
	if found.refused != "" {
		fmt.Fprintf(r.stderr, "The member list is in %s, which belongs to another user. Try: sudo snakes status\n",
			found.refused)
	}
	var servers []string
	for _, address := range found.others {
		servers = append(servers, scheme+"://"+address)
	}
	if len(servers) == 0 {
		if found.refused == "" {
			fmt.Fprintln(r.stderr, "To query a node on another machine: snakes status --server HOST:9000")
		}
		return nil
	}
	views, err := r.surveyKnown(ctx, servers)
	if len(views) == 0 {
		return fmt.Errorf("member addresses known to the local node: %w", err)
	}
	if err != nil {
		fmt.Fprintln(r.stderr, "None of the addresses known to the local node returned a status:")
		for _, v := range views {
			fmt.Fprintf(r.stderr, "  %s: %s\n", v.Server, errorText(v.Cause()))
		}
		if i := slices.IndexFunc(views, func(v client.View) bool { return isUnauthorized(v.Err) }); i >= 0 {
			fmt.Fprint(r.stderr, cmp.Or(r.local.advise(views[i].Err), r.local.advise(cause)))
		}
		return nil
	}
	fmt.Fprintln(r.stderr, "Status according to the other members:")
	_, err = r.printStatus(views)
	return err
}

// surveyKnown surveys servers that the user did not name. Their addresses may be outdated, or they
// may expect TLS, so only a server that has asked for a token as a snakes node does receives it.
func (r *remoteCommands) surveyKnown(ctx context.Context, servers []string) ([]client.View, error) {
	survey := func(servers []string, token string) ([]client.View, error) {
		c, err := client.New(client.Config{Servers: servers, Token: token, RootCAs: r.rootCAs})
		if err != nil {
			return nil, err
		}
		defer c.Close()
		return c.Survey(ctx)
	}
	views, err := survey(servers, "")
	var nodes []string
	for _, v := range views {
		if isUnauthorized(v.Err) {
			nodes = append(nodes, v.Server)
		}
	}
	if r.token == "" || len(nodes) == 0 {
		return views, err
	}
	return survey(nodes, r.token)
}

package client

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// surveyTimeout is the timeout for one node's member list. It is short, because nodes serve the
// list from memory.
const surveyTimeout = 2 * time.Second

// View is the cluster as one node sees it.
type View struct {
	// ID is the node id. It is empty for a server that did not respond and is not known to be a
	// member.
	ID string
	// Server is the base URL of the request.
	Server string
	// Members is the response if Err is nil.
	Members Members
	// Err is the reason why there is no response.
	Err error
}

// Cause returns Err without the name of the server, for a message that already has it.
func (v View) Cause() error {
	if e, ok := errors.AsType[*serverError](v.Err); ok && e.err != nil {
		return e.err
	}
	return v.Err
}

// Survey requests the member list from all servers, and then from all members that they list. This
// reveals nodes that cannot see each other. The views are in the order of the servers, followed by
// the other members sorted by name. Each node has one view, even if two servers lead to it. A node
// that does not respond within 2 s has a view with an error, regardless of the state that other
// nodes report for it.
//
// Members are contacted at their own addresses, over https if a server reports that clients must
// use TLS. They are skipped if that would send a token in clear text that the servers receive over
// https. The error is [ErrUnreachable] if no server responds, or the first error if the servers
// respond only with errors. The views contain the details.
func (c *Client) Survey(ctx context.Context) ([]View, error) {
	views := fetchViews(c.servers.load(), func(server *url.URL) View {
		v := c.fetchView(ctx, server)
		v.Server = server.Redacted()
		return v
	})
	if err := surveyError(views); err != nil {
		return views, err
	}
	addMissingIDs(views)
	known := make(map[string]bool)
	views = slices.DeleteFunc(views, func(v View) bool {
		isDuplicate := v.ID != "" && known[v.ID]
		known[v.ID] = true
		return isDuplicate
	})
	byTLS := slices.ContainsFunc(views, func(v View) bool { return v.Members.TLS })
	for from := 0; from < len(views) && c.canContactMembers(byTLS); {
		added := addUnknownMembers(known, views[from:])
		from = len(views)
		views = append(views, fetchViews(added, func(m Member) View {
			server := memberURL(m, byTLS)
			v := c.fetchMemberView(ctx, m, server)
			if v.Err == nil && v.ID != m.ID {
				v = View{Err: fmt.Errorf("a different node responds at that address: %s", v.Members.Self)}
			}
			v.ID = m.ID
			v.Server = server.String()
			return v
		})...)
	}
	return views, nil
}

// Others returns a client for all members in m except the node that returned m. Like
// [Client.Survey], it uses the members' own addresses, https if m.TLS is set, and the certificates
// and token of c. Closing c closes the connections of both clients.
//
// Others returns nil if no member has an address or if the token would be sent in clear text (see
// [Client.Survey]).
func (c *Client) Others(m Members) *Client {
	var servers []*url.URL
	for _, other := range failoverOrder(m.Members) {
		if other.ID != m.SelfID {
			servers = append(servers, memberURL(other, m.TLS))
		}
	}
	if len(servers) == 0 || !c.canContactMembers(m.TLS) {
		return nil
	}
	return c.withServers(servers)
}

// canContactMembers reports whether requests to the members' own addresses keep the token as safe
// as requests to the servers do.
func (c *Client) canContactMembers(byTLS bool) bool {
	usesTLS := func(s *url.URL) bool { return s.Scheme == "https" }
	return byTLS || c.token == "" || !slices.ContainsFunc(c.servers.configured, usesTLS)
}

func memberURL(m Member, byTLS bool) *url.URL {
	if byTLS {
		return &url.URL{Scheme: "https", Host: m.Address}
	}
	return &url.URL{Scheme: "http", Host: m.Address}
}

// withServers returns a client with other servers and otherwise the configuration of c.
func (c *Client) withServers(servers []*url.URL) *Client {
	return &Client{servers: newServerList(servers), token: c.token, http: c.http, maxValue: c.maxValue}
}

// clone returns a client that shares the servers, connections and configuration of c, but not its
// session.
func (c *Client) clone() *Client {
	clone := &Client{servers: c.servers, token: c.token, http: c.http, maxValue: c.maxValue, nodeID: c.nodeID}
	clone.firstServer.Store(c.firstServer.Load())
	return clone
}

// addMissingIDs sets the ids of servers that did not respond but have the address of a member.
func addMissingIDs(views []View) {
	for _, v := range views {
		for _, m := range v.Members.Members {
			for i := range views {
				if views[i].ID == "" && m.Address != "" && strings.HasSuffix(views[i].Server, "://"+m.Address) {
					views[i].ID = m.ID
				}
			}
		}
	}
}

// addUnknownMembers adds the members in views that have an address to known, and returns those that
// were not there, sorted by name.
func addUnknownMembers(known map[string]bool, views []View) (added []Member) {
	for _, v := range views {
		for _, m := range v.Members.Members {
			if !known[m.ID] && m.Address != "" {
				known[m.ID] = true
				added = append(added, m)
			}
		}
	}
	slices.SortFunc(added, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return added
}

// surveyError returns nil if any view succeeded. Otherwise it returns an error from the views,
// preferring error responses to connection failures.
func surveyError(views []View) error {
	var first error
	for _, v := range views {
		if v.Err == nil {
			return nil
		}
		if _, hasResponded := errors.AsType[*Error](v.Err); first == nil || hasResponded {
			first = v.Err
		}
	}
	return fmt.Errorf("query the members: %w", first)
}

// fetchMemberView is fetchView for the address of a member. If the member is not alive, another
// machine may have its address by now, so the token is sent only after a snakes node has asked for
// it.
func (c *Client) fetchMemberView(ctx context.Context, m Member, server *url.URL) View {
	if m.State != "alive" && c.token != "" && server.Scheme != "https" { // TLS verifies the server
		anonymous := c.withServers(nil)
		anonymous.token = ""
		v := anonymous.fetchView(ctx, server)
		if rejection, ok := errors.AsType[*Error](v.Err); !ok || rejection.Code != "unauthorized" {
			return v
		}
	}
	return c.fetchView(ctx, server)
}

// fetchView requests the member list from one server.
func (c *Client) fetchView(ctx context.Context, server *url.URL) View {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var v View
	q := newGet("", "/-/members", &v.Members)
	if _, err := c.withServers([]*url.URL{server}).do(ctx, q); err != nil {
		return View{Err: err}
	}
	if v.Members.SelfID == "" {
		return View{Err: fmt.Errorf("%w: the response does not identify the node", ErrNotSnakes)}
	}
	v.ID = v.Members.SelfID
	return v
}

// fetchViews calls fetch for all nodes concurrently and returns the views in the same order.
func fetchViews[T any](nodes []T, fetch func(T) View) []View {
	views := make([]View, len(nodes))
	var running sync.WaitGroup
	for i, node := range nodes {
		running.Go(func() { views[i] = fetch(node) })
	}
	running.Wait()
	return views
}

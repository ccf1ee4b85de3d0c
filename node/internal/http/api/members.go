package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

// relayTimeout is shorter than the time for which client.Client.Survey waits.
const relayTimeout = 1500 * time.Millisecond

func (a *API) getMembers(w *web.Response, r *http.Request, args arguments) error {
	format, present := args.lookup("format")
	if present && format != "text" {
		return errkind.Errorf(errkind.ErrBadParameter, "format must be text, or omitted for JSON, not %q.",
			errkind.Truncate(format))
	}
	if address, isRelayed := args.lookup("address"); isRelayed {
		return a.relayMembers(w, r, address)
	}
	if present {
		return w.Send(http.StatusOK, web.PlainText, a.formatTable(a.Status.View()))
	}
	view := RestrictView(a.Status.View(), a.policy.Grant)
	a.Status.AddTokens(&view, w.Grant)
	if a.MayChangeCluster(r) { // only administrators need to know the path
		view.Disk.Directory = a.Status.Directory
	}
	return w.SendJSON(http.StatusOK, view)
}

// relayMembers responds with the view of the known node that advertises address.
func (a *API) relayMembers(w *web.Response, r *http.Request, address string) error {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return errkind.Errorf(errkind.ErrBadParameter, "address must be HOST:PORT, not %q.", errkind.Truncate(address))
	}
	ctx, cancel := context.WithTimeout(r.Context(), relayTimeout)
	defer cancel()
	s := a.Cluster.Snapshot()
	for _, m := range s.Members {
		if m.Address != address || s.Exclusion != nil || m.State == membership.Failed || m.State == membership.Stopped {
			continue
		}
		if view, err := a.FetchView(ctx, m.ID); err == nil { // a replaced node may have had the same address
			return w.SendJSON(http.StatusOK, RestrictView(view, a.policy.Grant))
		}
	}
	return errkind.Errorf(membership.ErrUnknownMember, "This node reaches no node of its cluster at %q.",
		errkind.Truncate(address))
}

// describeState returns the STATE column for a member, including its catch-up progress or its disk
// or memory problem.
func describeState(m client.Member) string {
	if m.Progress != nil && m.Progress.Offered > 0 {
		return fmt.Sprintf("%s(%d/%d)", m.State, m.Progress.Pulled, m.Progress.Offered)
	}
	if m.Vacant {
		return m.State + "(needs-resync)"
	}
	if m.MemoryFull {
		return m.State + "(memory-full)"
	}
	if m.Disk != "" {
		return fmt.Sprintf("%s(disk-%s)", m.State, m.Disk)
	}
	return m.State
}

// summarize returns the first line of the table.
func summarize(m client.Members) string {
	facts := []string{
		text.Count(m.Known, "member", "members"),
		fmt.Sprintf("%d alive", m.Alive),
		fmt.Sprintf("quorum %d", m.Quorum),
	}
	add := func(holds bool, fact string) {
		if holds {
			facts = append(facts, fact)
		}
	}
	add(m.Writable, "writable")
	add(!m.Writable, "not writable")
	add(m.Protected, verdict.Protection([]client.View{{Members: m}}))
	add(!m.Protected && m.Exposed, "INSECURE")
	add(m.Tombstones > 0, text.Count(int(m.Tombstones), "tombstone", "tombstones"))
	learners := len(slices.DeleteFunc(slices.Clone(m.Members), func(m client.Member) bool {
		return !m.Learner || m.IsReplica()
	}))
	add(learners > 0, text.Count(learners, "learner", "learners"))
	replicas := verdict.DescribeReplicas(m.Members)
	add(replicas != "", replicas)
	return "cluster " + m.Cluster + ": " + strings.Join(facts, ", ")
}

// formatTable returns the members as "snakes members" prints them.
func (a *API) formatTable(m client.Members) []byte {
	var b bytes.Buffer
	b.WriteString(summarize(m) + "\n")
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	layoutNames, layoutOf := verdict.LayoutColumns(m.Members)
	row := func(name string, layout []string, cells ...any) {
		fmt.Fprint(t, strings.Join(append([]string{name}, layout...), "\t"), "\t")
		fmt.Fprintln(t, strings.TrimSuffix(fmt.Sprintf(strings.Repeat("%v\t", len(cells)), cells...), "\t"))
	}
	row("NAME", layoutNames, "ADDRESS", "STATE", "SINCE", "RTT", "SKEW", "KEYS", "BEHIND", "BLOCKS", "VERSION", "ID")
	for _, member := range verdict.MembersFirst(m.Members) {
		rtt := any("-")
		skew := any("-")
		keys := any("-")
		behind := any("-")
		if _, answered := a.Status.Monitor.Peer(member.ID); answered && member.ID != a.Self {
			rtt = fmt.Sprintf("%.1fms", member.RTT)
			skew = strings.Replace(fmt.Sprintf("%.1fms", member.ClockSkew), "-0.0", "0.0", 1)
			keys = member.Keys
			behind = member.Behind
		}
		name := member.Name
		if member.ID == m.SelfID {
			name = name + "*"
			keys = member.Keys
		}
		row(name, layoutOf(member), member.Address, describeState(member), member.Since.Format(time.RFC3339),
			rtt, skew, keys, behind, member.Blocks, member.Version, member.ID)
	}
	_ = t.Flush() // writing to a buffer does not fail
	return b.Bytes()
}

func (a *API) forgetMember(w *web.Response, r *http.Request, args arguments) error {
	member := strings.TrimPrefix(web.Path(r), "/-/members/")
	if err := a.Forget(r.Context(), member, args.hasAny("force")); err != nil {
		return fmt.Errorf("forget member: %w", err)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// Forget removes a member that is not alive. With force, it does not need a majority.
func (a *API) Forget(ctx context.Context, nameOrID string, force bool) error {
	if !a.Cluster.Snapshot().Joined() {
		return errkind.Errorf(replication.ErrNotReady,
			"This node has not joined a cluster yet, so it cannot forget a member. "+
				"Send the request to a cluster member; snakes status lists the members.")
	}
	err := a.Cluster.Forget(ctx, nameOrID, force)
	switch {
	case errors.Is(err, membership.ErrMemberAlive) && a.isSuspect(nameOrID):
		// ErrMemberAlive tells the operator to stop the member, which may already have happened.
		return errkind.ErrMaybeAlive
	case errors.Is(err, membership.ErrNotMember):
		return errkind.Errorf(err, "This node is a replica, and only members can agree on a removal. "+
			"Send the request to a member; snakes members lists them.")
	case errors.Is(err, membership.ErrLastMember):
		return errkind.Errorf(err,
			"This is the last member of the cluster, and this node cannot replace it because it has not caught up. "+
				"Send the request to a node that has caught up. "+
				"If there is none, let this node continue with its current data and then retry: "+
				"snakes recover --accept-loss")
	}
	return err
}

// isSuspect reports whether the member is unresponsive but has not been declared failed yet.
func (a *API) isSuspect(nameOrID string) bool {
	return slices.ContainsFunc(a.Cluster.Snapshot().Members, func(m membership.Member) bool {
		return (m.ID == nameOrID || m.Name == nameOrID) && m.State == membership.Suspect
	})
}

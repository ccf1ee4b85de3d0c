package page

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/health/events"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
)

// maxQueriedReplicas limits the requests for a fleet of hundreds. The members report the settings, the disks and
// the reachability of the other replicas.
const maxQueriedReplicas = 16

// state is the data for the overview. It must not change while it is rendered.
type state struct {
	client.Members // the view of this node
	Banner         banner
	Now            time.Time
	Verdict        verdict.Verdict
	Tokens         bool           // the API requires a token, so links to it do not work
	Rows           []row          // the members and learners, in display order
	Replicas       []row          // in display order
	Protection     string         // see verdict.Protection
	Events         []events.Event // from newest to oldest
	Traffic        []sample
	Options        string // flags for the suggested commands, such as --server
	Actions        []action
	LastBackup     *client.BackupInfo // the newest that any member reports, or nil
}

// Own returns the member entry of this node.
func (s state) Own() client.Member { return findMember(s.Members.Members, s.SelfID) }

// findMember returns the member with the given id, or the zero Member.
func findMember(members []client.Member, id string) client.Member {
	if i := slices.IndexFunc(members, func(m client.Member) bool { return m.ID == id }); i >= 0 {
		return members[i]
	}
	return client.Member{}
}

// AliveReplicas returns the number of replicas that are alive.
func (s state) AliveReplicas() (n int) {
	for _, r := range s.Replicas {
		if r.State == "alive" {
			n++
		}
	}
	return n
}

// row is a member as this node sees it.
type row struct {
	client.Member
	IsMeasured  bool        // it has responded to this node, so Keys and Behind are known
	IsSkewKnown bool        // ClockSkew is known
	View        client.View // the member's own view of the cluster
}

// IsDown reports whether the member has failed or was stopped, so that it can be forgotten.
func (r row) IsDown() bool { return r.State == "failed" || r.State == "stopped" }

// Sees returns this member's report about other. The State is empty if it does not know other.
func (r row) Sees(other row) client.Member { return findMember(r.View.Members.Members, other.ID) }

// action is an administrative action that the overview lists.
type action struct {
	// Path is the last path segment of the action's dialog, or empty if it has none. Title is the
	// link text. Label replaces it for screen readers if Title alone is ambiguous.
	Path, Title, Label string
	Text               string // a description
	Command            string // the equivalent command line
}

// lookup is the result of inspecting a key. Key is empty if the user has not entered one.
type lookup struct {
	client.Inspection
	Name     string    // of the key, for display
	Error    string    // why there is no result
	Conflict *conflict // nil if the key has no conflicting values
}

// loadState returns the current state, restricted to what grant allows. It waits at most viewWait
// for other members.
func (p *Page) loadState(ctx context.Context, grant token.Grant) state {
	own := api.RestrictView(p.api.Status.View(), grant)
	p.api.Status.AddTokens(&own, grant)
	s := state{
		Members: own,
		Now:     time.Now(),
		Tokens:  p.api.LookupToken != nil,
		Traffic: p.history.allSamples(),
		Options: p.commandOptions(),
	}
	s.Events = p.latestEvents(grant, maxEvents)
	views := p.fetchViews(ctx, own)
	for i := range views {
		views[i].Members = api.RestrictView(views[i].Members, grant)
	}
	for i, m := range own.Members {
		status, found := p.api.Status.Monitor.Peer(m.ID)
		rows := &s.Rows
		if m.IsReplica() {
			rows = &s.Replicas
		}
		*rows = append(*rows, row{
			Member:      m,
			IsMeasured:  found && m.ID != p.api.Self,
			IsSkewKnown: status.SkewKnown,
			View:        views[i],
		})
	}
	s.Verdict = verdict.Of(views, s.Now)
	s.Verdict.Problems = verdict.Condense(s.Verdict.Problems)
	addCAOption(s.Verdict.Problems)
	s.Protection = verdict.Protection(views)
	s.LastBackup = verdict.LastBackup(views)
	if headline(s.Verdict) == warning {
		s.Verdict.Sentence = s.Verdict.Problems[0].What + " " + s.Verdict.Sentence
	}
	if headline(s.Verdict) == warning || s.Verdict.StatesFirstProblem() {
		s.Verdict.Problems[0].What = "" // the sentence repeats it
	}
	s.Actions = p.listActions(s)
	return s
}

// fetchViews returns the view of each member in own, including this node. Only live members are
// queried, and up to maxQueriedReplicas live or joining replicas.
func (p *Page) fetchViews(ctx context.Context, own client.Members) []client.View {
	snapshot := p.api.Cluster.Snapshot()
	var ids, replicas []string
	for _, m := range own.Members {
		switch member, _ := snapshot.Member(m.ID); {
		case m.ID == p.api.Self:
		case member.Replica && (member.Live || member.State == membership.Joining):
			replicas = append(replicas, m.ID)
		case member.Live:
			ids = append(ids, m.ID)
		}
	}
	fetched := p.views.fetch(ctx, append(ids, replicas[:min(len(replicas), maxQueriedReplicas)]...))
	views := make([]client.View, len(own.Members))
	for i, m := range own.Members {
		v := &views[i]
		v.ID = m.ID
		byTLS := own.TLS // assume that the other nodes match this one
		switch cached, found := fetched[m.ID]; {
		case m.ID == p.api.Self:
			v.Members = own
		case !cached.received.IsZero() && time.Since(cached.received) < maxViewAge:
			v.Members = cached.members
			byTLS = cached.members.TLS
		case cached.err != nil:
			v.Err = fmt.Errorf("no response: %s", errkind.PublicCause(cached.err))
		case found || m.IsReplica():
			v.Err = verdict.ErrSkipped
		default:
			v.Err = fmt.Errorf("no response: %s", m.State)
		}
		v.Server = client.ServerURL(m.Address, byTLS)
	}
	return views
}

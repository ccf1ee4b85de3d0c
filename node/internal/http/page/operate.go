package page

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/text"
)

// maxForm is the size limit in bytes of a form that contains no value.
const maxForm = 4 << 10

// operation is an administrative action. In its functions, m is the target member, or nil.
type operation struct {
	// ask returns the confirmation prompt. A prompt without a Button explains why the operation is
	// impossible.
	ask func(m *membership.Member) dialog
	// run executes the operation and returns a message for the user.
	run func(ctx context.Context, m *membership.Member, force bool) (message string, err error)
}

// operationNames are the last segments of the operations' paths. They are listed separately,
// because routes are registered before the node has loaded its data and knows its members.
var operationNames = []string{"forget", "drain", "undrain", "leave"}

// operations returns the operation of each of operationNames.
func (p *Page) operations() map[string]operation {
	self := p.api.Name()
	do := p.api.Operations
	// ofSelf returns an operation that targets this node. done is the success message.
	ofSelf := func(question dialog, run func() error, done string) operation {
		question.Node = p.api.Self
		return operation{
			ask: func(*membership.Member) dialog { return question },
			run: func(context.Context, *membership.Member, bool) (string, error) { return done, run() },
		}
	}
	return map[string]operation{
		"forget": {p.askForget, p.runForget},
		"drain": ofSelf(dialog{
			Title: fmt.Sprintf("Drain %s?", self), Button: "Drain " + self, Command: p.command("drain"),
			Text: []string{
				"A draining node reports that it is not ready, so that clients and other members use other nodes. " +
					"It remains a member, stores new writes and still serves requests.",
				"Drain a node before you restart it. The drain lasts until you restart or undrain the node.",
			},
		}, do.Drain, self+" is draining. Restart it once its clients have disconnected, or undrain it."),
		"undrain": ofSelf(dialog{
			Title: fmt.Sprintf("Undrain %s?", self), Button: "Undrain " + self, Command: p.command("undrain"),
			Text: []string{"The node reports that it is ready, so that clients and other members use it again."},
		}, do.Undrain, "Clients and other members can use "+self+" again."),
		"leave": ofSelf(dialog{
			Title:   fmt.Sprintf("Remove %s permanently?", self),
			Button:  "Leave the cluster",
			Danger:  true,
			Command: p.command("leave"),
			Text: []string{
				self + " waits until the other members have its data, stops accepting writes, " +
					"leaves the cluster and exits. The cluster then has one member fewer.",
				"To take the node offline temporarily, stop the process instead. " +
					"It remains a member and catches up when it returns.",
			},
		}, do.Leave,
			self+" is leaving. It exits once the other members have all its data. "+
				"After that, use the web UI of another member."),
	}
}

// findOperation returns the operation for the path of r, and the member with this id or nil.
func (p *Page) findOperation(r *http.Request, id string) (name string, o operation, m *membership.Member) {
	name = strings.TrimPrefix(web.Path(r), api.PagePath)
	if member, found := p.api.Cluster.Snapshot().Member(id); found {
		m = &member
	}
	return name, p.operations()[name], m
}

// showPrompt serves the confirmation prompt for an operation.
func (p *Page) showPrompt(w *web.Response, r *http.Request, parameters map[string]string) error {
	name, o, m := p.findOperation(r, parameters["member"])
	question := o.ask(m)
	if name != "forget" { // the overview of another node may have linked here
		if err := p.api.CheckNodeID(parameters["member"]); err != nil {
			return err
		}
	}
	question.Banner = p.newBanner(w, sectionOverview)
	question.Action = api.PagePath + name
	if question.Button != "" && !p.api.MayChangeCluster(r) {
		question.Button = ""
		reason := "Without tokens, the cluster can only be changed from the node's own machine. Run the command there."
		if p.api.LookupToken != nil {
			reason = "Your token does not allow this. Run the command with an admin token."
		}
		question.Text = append(question.Text, reason)
	}
	return question.send(w)
}

// runOperation runs an operation. The guard has already authorized the request.
func (p *Page) runOperation(w *web.Response, r *http.Request, fields url.Values) error {
	if err := p.api.CheckNodeID(fields.Get("node")); err != nil {
		return err
	}
	name, o, m := p.findOperation(r, fields.Get("member"))
	if fields.Get("member") != "" && m == nil {
		return membership.ErrUnknownMember
	}
	message, err := o.run(r.Context(), m, fields.Get("force") == "1")
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return p.sendResult(w, "Done", message, "")
}

func (p *Page) askForget(m *membership.Member) dialog {
	if m == nil {
		return dialog{
			Title: "Member not found",
			Text:  []string{"The member has left or was forgotten. The overview shows the current members."},
		}
	}
	known := p.api.Cluster.Snapshot().Known()
	question := dialog{
		Title: fmt.Sprintf("Forget %s?", m.Name), Member: m.ID, Command: p.command("forget " + p.uniqueName(m)),
		Text: []string{
			fmt.Sprintf("%s at %s has been in the state %s since %s.",
				m.Name, m.Address, m.State, m.Since.UTC().Format("15:04:05 UTC, January 2")),
		},
	}
	if m.State != membership.Failed && m.State != membership.Stopped {
		question.Text = append(question.Text, "Only a member that has failed or was stopped can be forgotten.")
		question.Command = ""
		return question
	}
	if m.Counted {
		question.Text = append(question.Text, fmt.Sprintf("The cluster will have %s instead of %d. "+
			"A majority is then %s.",
			text.Count(known-1, "member", "members"), known, text.Count((known-1)/2+1, "member", "members")))
	}
	question.Text = append(question.Text,
		"Do this only if the member will never return. If it does return, it joins as a new node, "+
			"and any data that only it had is set aside on its disk. "+
			"To replace the member, start a new node with the same name instead.")
	question.Button = "Forget " + m.Name
	question.Danger = true
	if p.api.Cluster.Snapshot().Alive() <= known/2 {
		question.Force = "Forget it without a majority. Too few members are alive to agree to the removal. " +
			"Do this only if the missing members are permanently lost. " +
			"If any of them is still running, the cluster may split in two. " +
			"It can also undo recent writes, including the revocation of a token."
		question.Command = p.command("forget " + p.uniqueName(m) + " --force")
		question.Node = p.api.Self // the cluster continues from the node that executes the removal
	}
	return question
}

func (p *Page) runForget(ctx context.Context, m *membership.Member, force bool) (string, error) {
	if m == nil {
		return "", membership.ErrUnknownMember
	}
	if err := p.api.Forget(ctx, m.ID, force); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s was forgotten. The cluster now has %s.",
		m.Name, text.Count(p.api.Cluster.Snapshot().Known(), "member", "members")), nil
}

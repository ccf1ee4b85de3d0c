package page

import (
	"slices"
	"strings"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/verdict"
)

// caOption names the CA file of the production set-up. snakes and curl have the same flag.
const caOption = " --cacert ca.pem"

// command returns the command line that runs a snakes subcommand against this node.
func (p *Page) command(command string) string { return "snakes " + command + p.commandOptions() }

func (p *Page) commandOptions() string {
	self, _ := p.api.Cluster.Snapshot().Member(p.api.Self)
	options := " --server " + text.Quote(client.ServerURL(self.Address, p.api.TLS))
	if p.api.TLS {
		options += caOption
	}
	if p.api.LookupToken != nil {
		options += " --token-file FILE"
	}
	return options
}

// addCAOption completes the commands of problems that connect over TLS.
func addCAOption(problems []verdict.Problem) {
	complete := func(command *string) {
		if strings.Contains(*command, "https://") {
			*command += caOption
		}
	}
	for i := range problems {
		complete(&problems[i].Command)
		if step := problems[i].LastResort; step != nil {
			complete(&step.Command)
		}
	}
}

// keyCommand returns the command line for a subcommand that takes a key.
func keyCommand(command, key, options string) string {
	if key[0] == '-' {
		return "snakes " + command + options + " -- " + text.Quote(key)
	}
	return "snakes " + command + " " + text.Quote(key) + options
}

// uniqueName returns the name of a member for a command, or its id if another member has the same
// name.
func (p *Page) uniqueName(m *membership.Member) string {
	for _, other := range p.api.Cluster.Snapshot().Members {
		if other.Name == m.Name && other.ID != m.ID {
			return m.ID
		}
	}
	return m.Name
}

// listActions returns the actions that the overview offers.
func (p *Page) listActions(s state) (actions []action) {
	for _, m := range s.Rows {
		if m.IsDown() {
			member, _ := p.api.Cluster.Snapshot().Member(m.ID)
			actions = append(actions, action{
				Path:    "forget?member=" + m.ID,
				Title:   "Forget",
				Label:   "Forget " + m.Name + "…",
				Text:    "Removes " + m.Name + " from the cluster permanently. Use this only if it will never return.",
				Command: p.command("forget " + p.uniqueName(&member)),
			})
		}
	}
	drain := action{
		Path:    "drain?member=" + p.api.Self,
		Title:   "Drain",
		Text:    "Moves clients away from " + p.api.Name() + " until it is restarted.",
		Command: p.command("drain"),
	}
	if p.api.Status.Drained() {
		drain = action{
			Path:    "undrain?member=" + p.api.Self,
			Title:   "Undrain",
			Text:    "Lets clients use " + p.api.Name() + " again.",
			Command: p.command("undrain"),
		}
	}
	return slices.Concat(actions, []action{
		drain,
		{
			Path:  "leave?member=" + p.api.Self,
			Title: "Leave",
			Text: "Removes " + p.api.Name() +
				" from the cluster permanently, once the other members have all its data.",
			Command: p.command("leave"),
		},
		{
			Title:   "Status",
			Text:    "Prints the cluster status and the members in a terminal.",
			Command: p.command("status"),
		},
	})
}

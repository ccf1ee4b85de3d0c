package advice

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/credentials"
	"github.com/protocol7/snakes/node/internal/health/status"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

// missingQuorum returns an error that lists the missing members if too few are live for a quorum.
// It returns nil if there is a quorum or the node has not joined a cluster.
func missingQuorum(s *membership.Snapshot) *replication.QuorumError {
	e := &replication.QuorumError{Need: replication.Majority(s.Known()), Known: s.Known()}
	for _, m := range s.Members {
		switch {
		case !m.Counted:
		case m.Live:
			e.Alive++
		default:
			e.Receipt.Missing = append(e.Receipt.Missing, fmt.Sprintf("%s at %s", m.Name, m.Address))
		}
	}
	slices.Sort(e.Receipt.Missing)
	if !s.Joined() || e.Alive >= e.Need {
		return nil
	}
	return e
}

const (
	adviceInterval = time.Second // between checks
	// minAdviceChecks is the number of consecutive checks that must produce the same advice before
	// it is logged. This avoids warnings while members that start together find each other.
	minAdviceChecks = 3
	// minTwoMembersChecks is minAdviceChecks for twoMembersAdvice. It leaves the time to start a third node by hand.
	minTwoMembersChecks = 60

	twoMembersAdvice = "this cluster has only two members, so reads and writes fail if either one stops; " +
		"add a third member to tolerate one failure"
)

// Settings compares the settings of a node with those of the other nodes.
type Settings interface {
	HasCertificateMismatch() bool
	CountOtherTokenFiles() int
	TrustAdvice() string
}

// Advisor finds common problems in the setup of a running node.
type Advisor struct {
	// Name is the name that the operator has given the node, or "".
	Name     string
	Address  func() string
	Settings Settings
	// Status must have its CheckMemory, even if the node is not a replica.
	Status *status.Reporter
}

// Run logs warnings about common setup problems until ctx is done.
func (a *Advisor) Run(ctx context.Context, logger hclog.Logger) {
	logged := ""
	last := ""
	checks := 0
	isClockLogged := false
	for sleep.For(ctx, adviceInterval) == nil {
		if !isClockLogged && a.Status.ClockUnsynchronised() {
			logger.Info("this machine's clock is not synchronised: " + verdict.ClockRisk)
			isClockLogged = true
		}
		advice := a.Current()
		checks++
		if advice != last {
			last = advice
			checks = 1
		}
		if checks < minAdviceChecks || advice == twoMembersAdvice && checks < minTwoMembersChecks || advice == logged {
			continue
		}
		logged = advice
		if advice != "" {
			logger.Warn(advice)
		}
	}
}

// Current returns the most important warning about the cluster's setup, or "".
func (a *Advisor) Current() string {
	if err := a.Status.CheckMemory(); err != nil {
		return err.Error()
	}
	s := a.Status.Cluster.Snapshot()
	if missing := missingQuorum(s); missing != nil {
		return fmt.Sprintf("reads and writes need %d of %d members; waiting for %s",
			missing.Need, missing.Known, strings.Join(missing.Receipt.Missing, ", "))
	}
	for _, link := range a.Status.LinkProblems() {
		if link.Back == client.CauseSilent || link.Back == client.CauseRefused || link.Back == client.CauseNoRoute {
			return membership.UnreachableError(link.Name, a.Address()).Error()
		}
	}
	for _, m := range s.Members {
		if m.ID != s.Self && m.Live && m.Name == a.Name {
			return fmt.Sprintf("the node at %s is also named %s; restart one of the two with a different --name",
				m.Address, m.Name)
		}
	}
	if a.Settings.HasCertificateMismatch() {
		return "the TLS certificate is not valid for this node's address " + a.Address() + "; " +
			"replace the certificate, or pass a name that it covers to --advertise"
	}
	if a.Settings.CountOtherTokenFiles() > 0 {
		return "other nodes have different tokens; " + credentials.AlignTokens
	}
	if s.Joined() && s.Known() == 2 {
		return twoMembersAdvice
	}
	return a.Settings.TrustAdvice()
}

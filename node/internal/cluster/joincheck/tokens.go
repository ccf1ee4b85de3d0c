package joincheck

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/cluster/settings"
	"github.com/protocol7/snakes/node/internal/frontend/credentials"
	"github.com/protocol7/snakes/node/token"
)

// anonymousState exists if clients without a token may have written to this node before it joined a cluster.
const anonymousState = "anonymous"

// ErrOtherTokens is wrapped by the error of [Tokens.Check] if the members agree on other tokens.
var ErrOtherTokens = errors.New("the tokens of this node match those of no member")

// Tokens keeps a new node from joining with other tokens than the members, or with writes that have bypassed them.
type Tokens struct {
	Usage *Usage
	// Digests returns the fingerprints of this node's current tokens.
	Digests      func() []string
	IsReplica    bool
	UsesPassword bool
	Logger       hclog.Logger

	// mayHaveAnonymousWrites is set if this node started without a cluster and with anonymousState.
	mayHaveAnonymousWrites bool
}

// tokenAdvice returns how a new node with other tokens than the members can join. A password cannot be reloaded,
// but the check before joining does not apply to a restart.
func (c *Tokens) tokenAdvice() string {
	if !c.UsesPassword {
		return "copy the current token file to this node's --token-file"
	}
	return "start it with the members' password in SNAKES_PASSWORD, or with their --token-file if they have one. " +
		"To change the password afterwards, restart each node with the new one on its existing data directory"
}

// TrackAnonymousWrites records whether clients may write without a token, as isOpen says. A node without a cluster
// must call it before it serves requests.
func (c *Tokens) TrackAnonymousWrites(isOpen bool) error {
	_, err := c.Usage.store.LoadState(anonymousState)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !isOpen:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		err = c.Usage.store.SaveState(anonymousState, nil)
	case !isOpen && !c.Usage.hasClientWrites():
		return c.Usage.store.RemoveState(anonymousState)
	}
	c.mayHaveAnonymousWrites = true
	return err
}

// Check implements membership.Config.CheckJoin.
func (c *Tokens) Check(survey membership.JoinSurvey) error {
	var protected []settings.Shared
	for _, text := range survey.Settings {
		if member := settings.Parse(text); member.Tokens {
			protected = append(protected, member)
		}
	}
	digests := c.Digests()
	mayMatch := func(s settings.Shared) bool { return !token.DigestsDiffer(digests, s.Digests) }
	isContradicted := !c.IsReplica && !slices.ContainsFunc(protected, mayMatch)
	switch {
	case protected == nil:
		return nil
	case isContradicted && survey.IsConclusive && isOutvoted(digests, protected):
		return fmt.Errorf("%w; %s", ErrOtherTokens, c.tokenAdvice())
	case isContradicted && len(survey.Awaited) > 0:
		return fmt.Errorf("the tokens of this node differ from those of the members that have responded, so it "+
			"waits for a response from %s; %s", strings.Join(survey.Awaited, ", "), c.tokenAdvice())
	case c.mayHaveAnonymousWrites && c.Usage.hasClientWrites():
		return lifecycle.ErrAnonymousWrites
	case isContradicted:
		c.Logger.Warn("joining with different tokens, because too few members confirm which are current; " +
			credentials.AlignTokens)
	}
	return nil
}

// isOutvoted reports whether the tokens with these digests are known to differ from those of all members, and at
// least two of the members agree.
func isOutvoted(digests []string, members []settings.Shared) (hasPair bool) {
	for i, member := range members {
		if !token.DigestsDiffer(digests, member.Digests) {
			return false
		}
		for _, other := range members[:i] {
			isShared := func(digest string) bool { return slices.Contains(other.Digests, digest) }
			hasPair = hasPair || slices.ContainsFunc(member.Digests, isShared)
		}
	}
	return hasPair
}

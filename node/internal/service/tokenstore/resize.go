package tokenstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/textfile"
	"github.com/protocol7/snakes/node/token"
)

// Resize sets the size limit of the write tokens with one name and scope. name or id may be empty. The errors are
// those of Revoke, and errkind.ErrNeedsForce.
func (s *Store) Resize(ctx context.Context, name, id string, u client.TokenUpdate) (client.UpdatedTokens, error) {
	var limit token.Grant
	var err error
	if !strings.EqualFold(u.MaxSize, "none") {
		limit, err = token.NewGrant(token.Write, map[string]string{"max-size": u.MaxSize})
	}
	if err != nil {
		return client.UpdatedTokens{}, errkind.Errorf(errkind.ErrBadParameter,
			"No token was changed: %v. To remove the limit, pass none.", err)
	}
	var changed []entry
	record, err := s.update(ctx, func(entries []entry) (_ []entry, err error) {
		changed, err = selectWriters(entries, name, id)
		for _, e := range changed {
			old, _ := e.grant() // selectWriters has checked it
			used, isComplete := s.cfg.Usage(old.Prefix)
			if risk := describeRisk(old, limit, used, isComplete); risk != "" && !u.Force {
				return nil, errkind.Errorf(errkind.ErrNeedsForce, "%s", risk)
			}
			delete(e.Attributes, "max-size") // entries shares this map
			if limit.MaxSize != 0 {
				e.Attributes["max-size"] = limit.MaxSizeText()
			}
		}
		return entries, err
	})
	if err != nil {
		return client.UpdatedTokens{}, err
	}
	n := newNotice(record)
	n.Name = name
	if changed != nil {
		n.Name = changed[0].name()
	}
	unconfirmed, inFiles := s.announce(n)
	switch {
	case changed != nil:
		return client.UpdatedTokens{Tokens: describeAll(changed), Unconfirmed: unconfirmed, InFiles: inFiles}, nil
	case inFiles != nil:
		return client.UpdatedTokens{}, errkind.Errorf(errkind.ErrTokenState,
			"No stored token matches. %s is in the token file of %s. "+
				"Edit its max-size there, and copy the file to all nodes.", name, strings.Join(inFiles, ", "))
	}
	return client.UpdatedTokens{}, errNoMatch
}

// selectWriters returns the write tokens that share their name and scope with the matching ones, or nil if no token
// matches.
func selectWriters(entries []entry, name, id string) ([]entry, error) {
	type application struct{ name, prefix string }
	writers := make(map[application][]entry)
	selected := make(map[application]bool)
	var ids []string
	hasMatch := false
	for _, e := range entries {
		hasMatch = hasMatch || e.matches(name, id)
		g, err := e.grant()
		if err != nil || g.Role != token.Write { // this node rejects a token that it cannot parse
			continue
		}
		a := application{g.Name, g.Prefix}
		writers[a] = append(writers[a], e)
		if e.matches(name, id) {
			selected[a] = true
			ids = append(ids, e.id())
		}
	}
	switch {
	case len(selected) > 1:
		return nil, errkind.Errorf(errkind.ErrTokenState,
			"That name has several scopes, so no token was changed. Select one with --id (id= over HTTP): %s.",
			strings.Join(ids, ", "))
	case len(selected) == 1:
		return writers[slices.Collect(maps.Keys(selected))[0]], nil
	case hasMatch:
		return nil, errkind.Errorf(errkind.ErrTokenState, "Only a token with the write role has a size limit.")
	}
	return nil, nil
}

// describeRisk returns why giving old the size limit of limit needs a confirmation, or "". used is the disk space of
// the scope on this node, which is only a lower bound unless isComplete is set.
func describeRisk(old, limit token.Grant, used int64, isComplete bool) string {
	effect := "the application cannot add data"
	if old.Evict {
		effect = "keys are evicted"
	}
	switch {
	case limit.MaxSize == old.MaxSize, limit.MaxSize == 0 && !old.Evict:
	case limit.MaxSize == 0:
		return fmt.Sprintf("%s is a cache. Without a size limit, it can fill the disks.", old.Name)
	case limit.MaxSize < used:
		return fmt.Sprintf("The keys of %s use %s. With a limit of %s, %s.",
			old.Name, textfile.FormatSizeLike(used, limit.MaxSizeText()), limit.MaxSizeText(), effect)
	case !isComplete && (old.MaxSize == 0 || limit.MaxSize < old.MaxSize):
		return fmt.Sprintf("This node is catching up, and cannot measure the keys of %s. If they use more than %s, %s.",
			old.Name, limit.MaxSizeText(), effect)
	}
	return ""
}

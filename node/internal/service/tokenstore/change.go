package tokenstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// List returns the stored tokens as a majority has them.
func (s *Store) List(ctx context.Context) ([]client.StoredToken, error) {
	entries, err := s.getEntries(ctx)
	return describeAll(entries), err
}

func (s *Store) getEntries(ctx context.Context) ([]entry, error) {
	key, err := s.joinedKey()
	if err != nil {
		return nil, err
	}
	record, err := s.get(ctx, key)
	if err != nil {
		return nil, err
	}
	return decode(record.Value)
}

// joinedKey returns the key of the record, which a node has only once it has joined a cluster.
func (s *Store) joinedKey() (string, error) {
	id := s.cfg.Cluster().ClusterID
	if id == "" {
		return "", replication.ErrNotReady
	}
	return Key(id), nil
}

// CheckAvailable returns why tokens cannot be added through this node, or nil.
func (s *Store) CheckAvailable() error {
	if s.cfg.Tokens.Load() == nil {
		return errkind.Errorf(errkind.ErrTokenState,
			"Stored tokens need a protected cluster, but this node accepts all clients without a token. "+
				"Create an admin token with 'snakes token add admin --role admin --token-file tokens.txt', "+
				"and restart all nodes with --token-file and --secret-file.")
	}
	return nil
}

// Create generates and stores a token. attributes are those of token.NewGrant, and must include the name.
func (s *Store) Create(ctx context.Context, role string, attributes map[string]string) (client.CreatedToken, error) {
	grant, err := entry{Role: role, Attributes: attributes}.grant()
	if err != nil {
		return client.CreatedToken{}, errkind.Errorf(errkind.ErrBadParameter, "The token was not created: %v.", err)
	}
	if err := s.CheckAvailable(); err != nil {
		return client.CreatedToken{}, err
	}
	text, hash := token.GenerateStored()
	e := entry{Hash: hash[:], Role: grant.Role.String(), Attributes: make(map[string]string)}
	e.Created = time.Now().UTC().Truncate(time.Second)
	for _, word := range grant.Attributes() { // the canonical form, which has a bounded length
		name, value, _ := strings.Cut(word, "=")
		e.Attributes[name] = value
	}
	record, err := s.update(ctx, func(entries []entry) ([]entry, error) { return add(entries, e) })
	if err != nil {
		return client.CreatedToken{}, err
	}
	unconfirmed, _ := s.announce(newNotice(record))
	return client.CreatedToken{StoredToken: e.describe(), Token: text, Unconfirmed: unconfirmed}, nil
}

// add appends to entries, within the limit.
func add(entries []entry, added ...entry) ([]entry, error) {
	if total := len(entries) + len(added); total > token.MaxTokens {
		return nil, errkind.Errorf(errkind.ErrTokenState,
			"The cluster would have %d stored tokens, but the limit is %d. Revoke unused tokens first.",
			total, token.MaxTokens)
	}
	return append(entries, added...), nil
}

// Revoke removes the only token with the given name and ID, one of which may be empty. If none matches, the error
// wraps errkind.ErrNoResource, or errkind.ErrTokenState if a token file has that name.
func (s *Store) Revoke(ctx context.Context, name, id string) (client.RevokedToken, error) {
	var revoked *entry
	record, err := s.update(ctx, func(entries []entry) (kept []entry, err error) {
		kept, revoked, err = remove(entries, name, id)
		return kept, err
	})
	if err != nil {
		return client.RevokedToken{}, err
	}
	// The record is announced even without a match, because this may be the retry of a revocation whose coordinator
	// failed after the commit.
	n := newNotice(record)
	n.Name = name
	if revoked != nil {
		n.Name = revoked.name()
		n.Hash = revoked.hash()
	}
	unconfirmed, inFiles := s.announce(n)
	switch {
	case revoked != nil:
		return client.RevokedToken{StoredToken: revoked.describe(), Unconfirmed: unconfirmed, InFiles: inFiles}, nil
	case inFiles != nil:
		return client.RevokedToken{}, errkind.Errorf(errkind.ErrTokenState,
			"No stored token matches. The token %s in the token file of %s remains valid. "+
				"Run 'snakes token remove %[1]s' on those machines.", name, strings.Join(inFiles, ", "))
	}
	return client.RevokedToken{}, errNoMatch
}

// errNoMatch does not repeat the name, because that may be a token.
var errNoMatch = errkind.Errorf(errkind.ErrNoResource,
	"No stored token matches. To see the names and IDs, run: snakes token list --stored")

// remove takes the entry with the given name and ID out of entries. removed is nil if there is none.
func remove(entries []entry, name, id string) (kept []entry, removed *entry, _ error) {
	kept = []entry{}
	var ids []string
	for _, e := range entries {
		if e.matches(name, id) {
			removed = &e
			ids = append(ids, e.id())
		} else {
			kept = append(kept, e)
		}
	}
	if len(ids) > 1 {
		return nil, nil, errkind.Errorf(errkind.ErrTokenState,
			"Several tokens match, so none was revoked. Select one with --id (id= over HTTP): %s.",
			strings.Join(ids, ", "))
	}
	return kept, removed, nil
}

// Restore adds the tokens of a backed-up record that the cluster lacks, and returns them. selects receives the key
// prefix of each token's scope. A dry run changes nothing.
func (s *Store) Restore(
	ctx context.Context, value []byte, selects func(prefix string) bool, isDryRun bool,
) ([]client.StoredToken, error) {
	saved, err := decode(value)
	if err != nil {
		return nil, errkind.Errorf(errkind.ErrBadBackup, "No token was added: %v.", err)
	}
	var missing []entry
	change := func(entries []entry) ([]entry, error) {
		missing = nil
		for _, e := range saved {
			grant, err := e.grant()
			if err != nil {
				return nil, errkind.Errorf(errkind.ErrBadBackup,
					"No token was added, because this release does not support the token %s: %v.", e.id(), err)
			}
			isSame := func(other entry) bool { return other.hash() == e.hash() }
			if selects(grant.Prefix) && !slices.ContainsFunc(entries, isSame) {
				missing = append(missing, e)
			}
		}
		return add(entries, missing...)
	}
	if isDryRun {
		entries, err := s.getEntries(ctx)
		if err == nil {
			_, err = change(entries)
		}
		return describeAll(missing), err
	}
	record, err := s.update(ctx, change)
	if err != nil {
		return nil, err
	}
	s.announce(newNotice(record))
	return describeAll(missing), nil
}

// update commits a change of the entries, and returns the resulting record. change may be called several times,
// and the last call counts.
func (s *Store) update(ctx context.Context, change func([]entry) ([]entry, error)) (replication.Record, error) {
	key, err := s.joinedKey()
	if err != nil {
		return replication.Record{}, err
	}
	result := replication.Record{Key: key, ContentType: "application/json"}
	var rejection error
	changeRecord := func(current replication.Record) (replication.Record, bool) {
		result.Value, rejection = changeValue(current.Value, change)
		return result, rejection == nil && !bytes.Equal(result.Value, current.Value)
	}
	ctx = context.WithoutCancel(ctx) // a committed change must be announced
	receipt, err := s.cfg.Coordinator.UpdateUnbatched(ctx, key, replication.LevelDefault, changeRecord)
	if unchanged, ok := errors.AsType[*replication.ConditionError](err); ok {
		result.Version = unchanged.Current.Version
		return result, rejection
	}
	if err != nil {
		return replication.Record{}, err
	}
	result.Version = receipt.Version
	return result, nil
}

func changeValue(value []byte, change func([]entry) ([]entry, error)) ([]byte, error) {
	before, err := decode(value)
	if err != nil {
		return nil, err
	}
	after, err := change(before)
	if err != nil || len(before)+len(after) == 0 { // a missing record stays missing
		return value, err
	}
	return json.Marshal(after)
}

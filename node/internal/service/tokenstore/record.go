package tokenstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

const keyPrefix = replication.SettingPrefix + "tokens/"

// Key returns the key of a cluster's record. A backup of another cluster therefore cannot replace it.
func Key(clusterID string) string { return keyPrefix + clusterID }

// IsKey reports whether key is that of the record of any cluster.
func IsKey(key string) bool { return strings.HasPrefix(key, keyPrefix) }

// entry is one token. The record is a JSON array of entries, in the order in which they were added.
type entry struct {
	Hash []byte `json:"sha256"`
	Role string `json:"role"`
	// Attributes are those of a token file, including the name.
	Attributes map[string]string `json:"attributes"`
	Created    time.Time         `json:"created"`
}

// decode returns the entries of a record. A missing record has none.
func decode(value []byte) (entries []entry, _ error) {
	if len(value) == 0 {
		return nil, nil
	}
	if err := json.Unmarshal(value, &entries); err != nil {
		return nil, fmt.Errorf("decode the stored tokens: %w", err)
	}
	for _, e := range entries {
		if len(e.Hash) != len(token.Hash{}) {
			return nil, fmt.Errorf("decode the stored tokens: a hash has %d bytes", len(e.Hash))
		}
	}
	return entries, nil
}

// IsEmpty reports whether the value of a record is known to have no token.
func IsEmpty(value []byte) bool {
	entries, err := decode(value)
	return err == nil && len(entries) == 0
}

func (e entry) hash() token.Hash { return token.Hash(e.Hash) }
func (e entry) id() string       { return e.hash().ID() }
func (e entry) name() string     { return e.Attributes["name"] }

// matches reports whether the token has the given name and ID, either of which may be empty.
func (e entry) matches(name, id string) bool {
	return (name == "" || name == e.name()) && (id == "" || strings.EqualFold(id, e.id()))
}

// grant returns the permissions of the token. It fails for an attribute of a later release, which may be a
// restriction. Such an entry stays in the record.
func (e entry) grant() (token.Grant, error) {
	role := token.ParseRole(e.Role)
	switch {
	case role == token.Admin:
		return token.Grant{}, errors.New("admin tokens belong in the token file, where they work without a majority")
	case role == token.None:
		return token.Grant{}, errors.New("role must be monitor, read or write")
	case e.name() == "":
		return token.Grant{}, errors.New("name is required")
	case token.LooksStored(e.name()):
		return token.Grant{}, fmt.Errorf("name must not start with %s, as tokens do", token.StoredPrefix)
	}
	return token.NewGrant(role, e.Attributes)
}

// describe returns the entry without its hash.
func (e entry) describe() client.StoredToken {
	t := client.StoredToken{ID: e.id(), Name: e.name(), Role: e.Role, Created: e.Created}
	t.Attributes = make(map[string]string)
	for name, value := range e.Attributes {
		if name != "name" && name != "multi-key" { // multi-key has no effect
			t.Attributes[name] = value
		}
	}
	return t
}

func describeAll(entries []entry) []client.StoredToken {
	tokens := make([]client.StoredToken, len(entries))
	for i, e := range entries {
		tokens[i] = e.describe()
	}
	return tokens
}

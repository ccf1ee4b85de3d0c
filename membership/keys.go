package membership

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/memberlist"
)

// newKeyring returns a keyring that encrypts with the first key. It returns nil if there are none,
// which means that gossip is not encrypted.
func newKeyring(keys [][]byte) (*memberlist.Keyring, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	return memberlist.NewKeyring(keys, keys[0])
}

// SetKeys replaces Config.Keys. This node then encrypts gossip with the first key, and accepts
// gossip that is encrypted with any of them. There must be at least one key.
//
// To rotate a key without losing members, append the new key on all nodes, then make it the first
// on all nodes, and only then remove the old one.
//
// SetKeys returns an error and changes nothing if a key is invalid, or if the Membership was
// created without keys.
func (m *Membership) SetKeys(keys [][]byte) error {
	if m.gossip.keyring == nil || len(keys) == 0 {
		return errors.New("gossip encryption cannot be enabled or disabled while the node is running")
	}
	for i, key := range keys {
		if len(key) != keyBytes {
			return fmt.Errorf("key %d has %d bytes, want %d", i+1, len(key), keyBytes)
		}
	}
	return m.gossip.replaceKeys(keys)
}

func (g *gossipPool) replaceKeys(keys [][]byte) error {
	g.keyringMu.Lock()
	defer g.keyringMu.Unlock()
	return setKeys(g.keyring, keys)
}

// setKeys replaces the keys in ring with keys, which must be valid, and makes the first one
// primary.
func setKeys(ring *memberlist.Keyring, keys [][]byte) error {
	var errs []error
	for _, key := range keys {
		errs = append(errs, ring.AddKey(slices.Clone(key)))
	}
	wanted := func(key []byte) bool {
		return slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
	}
	if slices.ContainsFunc(ring.GetKeys(), func(key []byte) bool { return !wanted(key) }) {
		// RemoveKey shifts the following keys in place, and memberlist reads that memory without a
		// lock while it decrypts. The obsolete keys are therefore moved to the end first, where
		// nothing has to shift. For a moment, ring encrypts with keys that other nodes may lack,
		// which is no worse than packet loss.
		for _, key := range slices.Backward(keys) {
			errs = append(errs, ring.UseKey(key))
		}
		for _, key := range slices.Backward(ring.GetKeys()) {
			if !wanted(key) {
				errs = append(errs, ring.RemoveKey(key))
			}
		}
	}
	return errors.Join(append(errs, ring.UseKey(keys[0]))...)
}

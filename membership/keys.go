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

// SetKeys makes this node encrypt gossip with the first of keys, and accept gossip that is
// encrypted with any of them. There must be at least one; each is like those of Config.Keys.
//
// To replace a key without losing members, append the new key on all nodes, then make it the first
// on all nodes, and only then remove the old one.
//
// An error means that the keys are invalid, or that this membership was started without any.
// Nothing changes then.
func (m *Membership) SetKeys(keys [][]byte) error {
	if m.keyring == nil || len(keys) == 0 {
		return errors.New("gossip encryption cannot be enabled or disabled while the node is running")
	}
	for i, key := range keys {
		if len(key) != keyBytes {
			return fmt.Errorf("key %d has %d bytes, want %d", i+1, len(key), keyBytes)
		}
	}
	m.keyringMu.Lock()
	defer m.keyringMu.Unlock()
	return setKeys(m.keyring, keys)
}

// setKeys replaces the keys in ring by the given ones, which are valid, and makes ring encrypt with
// the first.
func setKeys(ring *memberlist.Keyring, keys [][]byte) error {
	var errs []error
	for _, key := range keys {
		errs = append(errs, ring.AddKey(slices.Clone(key)))
	}
	wanted := func(key []byte) bool {
		return slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
	}
	if slices.ContainsFunc(ring.GetKeys(), func(key []byte) bool { return !wanted(key) }) {
		// RemoveKey shifts the keys after the removed one, in memory that memberlist reads without
		// a lock while it decrypts. So the keys to remove are first moved to the end, where there
		// is nothing to shift. For a moment, ring encrypts with keys that other nodes may not have.
		// Such packets are lost, as packets may be.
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

package token

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// digestBytes is enough to tell the token files of a cluster apart.
const digestBytes = 8

// Digest returns a fingerprint of the file tokens and their grants. It does not depend on the order of
// the lines, comments or the spelling of attributes. Without key, the fingerprint cannot be used to
// test a guess of the tokens.
//
// The result has the form KEYID:DIGEST. Only fingerprints with the same KEYID can be compared.
func (s *Set) Digest(key []byte) string {
	if digest, found := s.digests.Load(string(key)); found {
		return digest.(string)
	}
	var lines []string
	for _, t := range s.tokens {
		if t.grant.IsStored() {
			continue
		}
		grant := t.grant
		grant.maxSizeText = ""
		lines = append(lines, fmt.Sprintf("%x %s %s\n", t.hash, grant.Role, strings.Join(grant.Attributes(), " ")))
	}
	slices.Sort(lines)
	digest := keyedHash(key, "key id") + ":" + keyedHash(key, strings.Join(lines, ""))
	s.digests.Store(string(key), digest)
	return digest
}

// DigestsDiffer reports whether two nodes are known to have different tokens. A node has a digest for each of its
// cluster secrets, so nodes without a common secret cannot be compared.
func DigestsDiffer(a, b []string) bool {
	for _, own := range a {
		keyID, _, _ := strings.Cut(own, ":")
		for _, digest := range b {
			if strings.HasPrefix(digest, keyID+":") && digest != own {
				return true
			}
		}
	}
	return false
}

func keyedHash(key []byte, text string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil)[:digestBytes])
}

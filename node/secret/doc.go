// Package secret protects the traffic between nodes with a shared secret, which is a line of text
// in a file.
//
// This package is not a public API and may change in any release.
//
// From the secret it derives gossip keys, and certificates with which two nodes prove to each other
// that they both have the secret. It opens no connections and starts no goroutines. The caller
// decides which traffic to protect, when to read the file, and which operations a node may perform.
//
// # Terms
//
//   - secret: one line of the file. A file may contain several secrets. All of them are accepted,
//     and the first is used for sending. A [Set] holds the secrets from one read of the file.
//   - identity: the certificate that a node presents to other nodes in TLS, together with the
//     certificates that it accepts. An [Identity] can switch to another Set while connections are
//     open.
//
// # Key derivation
//
// Keys are derived from each secret with HKDF-SHA256. The cluster name is an input to the
// derivation, so clusters that share a secret still have different keys:
//
//	secret ──extract──┬─expand "gossip"─> 32 bytes, for AES-256-GCM
//	                  ├─expand "tokens"─> 32 bytes, for the fingerprint of the token file
//	                  └─expand "nodes" ─> the seed of an Ed25519 key, the cluster's certificate authority
//
// Each node issues its own certificates with the authority's key, so no certificates have to be
// distributed. A certificate has its own key pair and contains the node id as the URI
// snakes:node:ID. It is valid for a day and is renewed after a quarter of that time. It is also
// backdated by twelve hours, so clocks may differ by that much. The margin is generous because a
// node must be able to connect to its peers to learn that its clock is wrong.
//
// # Invariants
//
//   - No error and no fmt output contains a secret or anything derived from one, however deeply a
//     value from this package is nested.
//   - Connections between nodes use TLS 1.3 with [Protocol]. Both sides present a certificate
//     signed with an accepted secret. Sessions are never resumed, because a resumed session would
//     depend on secrets that may since have been removed.
//   - A connection is valid only as long as the secret that signed the peer's certificate is
//     accepted; see [Identity.Peer].
//
// # Failure handling
//
// A file that other users can read is rejected, and the error includes the command that fixes the
// permissions. Secrets that are short enough to guess are also rejected. If a reload fails, the
// caller of [Read] keeps its current secrets.
//
// During a rotation, nodes can communicate as long as their files are at most one step apart,
// because each then accepts the secret that the other uses.
//
// Anyone who has the secret can act as a node, and so can read, write and delete everything.
// Guesses can be tested offline against recorded traffic, so secrets must be random, like those
// from [Generate].
//
// # Example
//
//	secrets, err := secret.Read("secret.txt")
//	...
//	id, err := secret.NewIdentity(secrets, "snakes", nodeID, nil)
//	...
//	conn := tls.Server(tcp, id.Server())
package secret

// Package keyname converts between names, which may have any bytes, and the keys under which nodes store them.
// HTTP, the Redis protocol and the Go client all use it, so they agree on the key of every name. Package client
// offers its functions to applications.
//
//	key, err := keyname.EncodeName("page:https://a.b") // "page:https:/%01/a.b"
//	name := keyname.DecodeName(key)
//
// # Invariants
//
//   - The encoding is a stored format. A change would hide existing keys.
//   - Every name that fits maps to a valid key that is not internal, and no two names share a key.
//   - A longer name is first replaced by its beginning and its hash; see [ShortenName].
package keyname

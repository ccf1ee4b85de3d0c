// Package lookup resolves the names of seeds and nodes for callers that cannot wait for a slow name server.
//
// If the first name server is silent, the system's resolver waits 5 s before it queries the second one, and it
// does so in every lookup. A lookup that is cancelled sooner never succeeds. A [Resolver] therefore lets each
// lookup finish in the background, and shares its result among all callers of a node.
//
// # Invariants
//
//   - While DNS is fast, no result is older than a second. A Resolver is not a cache, and ignores TTLs.
//   - While DNS is slow, a caller gets the result of the newest lookup that has finished.
//   - A failure is a result like any other. Callers that need an address during an outage keep their own.
//   - A slow lookup does not delay later ones, so a lost packet or an outage has no lasting effect.
package lookup

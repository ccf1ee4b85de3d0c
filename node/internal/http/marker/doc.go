// Package marker encodes the position of a watch as a short string, from which a client can resume
// on any node of the cluster. The position is the set of writes delivered so far, represented as a
// seen set; see package seen.
//
// This package is not a public API and may change in any release.
//
// A marker travels in an HTTP header, which proxies limit to 8 KiB, but a seen set grows with every
// process (origin) that has ever written. There are therefore two forms. The whole form contains
// the set itself and is used as long as it fits. The folded form has the same length for any number
// of origins, and a node can decode it only with the help of its own seen set. This works because a
// node that is not behind has seen everything that was delivered, and because the two sets differ
// in only a few origins.
//
// # The folded form
//
// The folded form is an invertible Bloom lookup table (Goodrich and Mitzenmacher, "Invertible Bloom
// Lookup Tables", 2011) that stores numbers instead of keys. Each origin contributes to four cells.
// Its contribution is its last counter times a weight derived from the origin, modulo 2^64.
//
// To decode a marker, a node builds the same table from its own set and subtracts the marker's
// table. The remainder comes from the origins that have written since the marker was made. If only
// one of them contributes to a cell, dividing the cell by that origin's weight gives a small
// number, which is the count of its new writes. Dividing by any other origin's weight gives a
// random 64-bit number. The node subtracts the recovered writes from the origin's other three
// cells, which leaves more cells with a single contributor, and repeats. In this way 256 cells can
// resolve the differences of any set of up to about 150 origins.
//
// The node then truncates each origin of its own set at the marker's last counter. Gaps below that
// counter are the same in both sets, except for writes that were in flight. To cover those, the
// marker includes in full the few "unsettled" origins, whose gaps changed recently.
//
// # Invariants
//
//   - A marker never represents more than was delivered. The folded form includes the hash of the
//     set, and the decoded set must match it, so a wrong set passes with probability 2^-64. A
//     CRC-32C detects truncated or corrupt markers.
//   - A folded marker is decoded exactly or not at all. Decoding fails if the node is behind or too
//     much has changed. The watch then waits briefly and restarts from the beginning.
//   - A marker in a future format, which starts with a number of 3 or more and a dot, is treated as
//     an empty position. Its watch restarts from the beginning instead of failing.
//   - A client that forges a marker harms only itself.
package marker

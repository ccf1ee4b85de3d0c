// Package version defines the total order of writes that all nodes agree on.
//
// A [Version] consists of a hybrid logical clock [Timestamp] and a [Dot]. The coordinator of a
// write assigns the version, and replicas store it unchanged with the value. Versions compare by
// timestamp, then origin, then counter, so two versions are equal only if they identify the same
// write. Replicas keep the higher version and therefore converge on the same value whatever the
// order of arrival (last write wins).
//
// # Terms
//
//   - timestamp: wall time in nanoseconds, plus a logical part that orders events with the same
//     wall time (Kulkarni et al., "Logical Physical Clocks", 2014). The logical part can also store
//     a root or a causal context.
//   - origin: a random 64-bit number that a process generates when it starts. A restarted node has
//     a new origin, so it never reuses a dot, even if a crash lost its counter.
//   - dot: the pair (origin, counter), which identifies one write (Gonçalves et al., "DottedDB",
//     2017).
//   - root: the last plain write (a put or delete) that a value derives from. A plain write is its
//     own root, and an update (read-modify-write) inherits the root of the record that it read.
//     [Version.Includes] uses the root to tell whether a plain write has already taken effect.
//   - ballot: the version for which an update collects promises from the replicas, as in Paxos. A
//     ballot from [Version.AsBallot] reserves the range from its [Version.Floor] up to itself, and
//     [Version.DerivedFrom] picks the version in that range that stores the record's root.
//   - causal context: a hash of the version that the coordinator had when a write started, see
//     [Version.Over]. Replicas use it to detect conflicting writes below a majority.
//
// # Invariants
//
//   - A [Clock] never issues the same timestamp twice and never goes backwards. This also holds
//     across restarts, given the floor that the store persists.
//   - A timestamp more than [MaxAhead] ahead of the local wall clock never advances a clock. A peer
//     whose clock is a year fast can misorder its own writes, but does not affect the clocks of
//     other nodes. The paper has no such bound. As a consequence, that peer's writes win until a
//     coordinator that knows of them assigns a higher version (see [Timestamp.Later] and
//     [Version.AsRoot]).
//   - Plain writes and updates get an even logical part. The next timestamp is reserved for the
//     tombstone that replaces exactly that write, for example when its value expires.
//   - Roots and causal contexts do not change the text form, the binary form or the comparison, so
//     releases that do not interpret them still order versions correctly.
package version

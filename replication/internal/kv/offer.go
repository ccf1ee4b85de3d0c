package kv

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

// Offer attaches the first phase of a write to its record: the probe of a plain write, or the prepare message of an
// update. The coordinator has run that phase on its own copy of the key. Among three members, either peer completes
// the majority, so a peer that passes the check stores the record without a further message.
type Offer struct {
	// From is the id of the coordinator.
	From string
	// Ballot is that of an update, and Base is the version that the update has read. Both are zero for a plain write.
	Ballot, Base version.Version
}

// ErrDeclined is the outcome of an offered record that has failed its first phase. The replica has not stored it.
var ErrDeclined = fmt.Errorf("the offer was declined: %w", ErrFenced)

const (
	// QuietTime is how long no other node must have written a key before its writes are offered. A race can leave the
	// outcome of an offer unknown.
	QuietTime = 2 * time.Second
	// maxOfferBytes limits an offered value, because the coordinator stores it only after the round trip.
	maxOfferBytes = 64 << 10
	// minOfferRoundTrip is the round trip below which an offer saves too little.
	minOfferRoundTrip = time.Millisecond
)

// OfferCase describes a write that one of three members could safely offer.
type OfferCase struct {
	// IsHealthy is true if both peers are live and synced, have disk space, and respond in time.
	IsHealthy bool
	// RoundTrip is that of the nearer peer, or 0 if it is unknown. DiskTime is the latency of a local write.
	RoundTrip, DiskTime time.Duration
	// Bytes is the size of the value.
	Bytes int
	// HasRival is true if another node has written the key within QuietTime.
	HasRival bool
}

// IsWorthwhile reports whether an offer is likely to be taken, and to be faster than two phases. It saves a round trip,
// but the coordinator's write then follows that of a peer instead of running in parallel.
func (c OfferCase) IsWorthwhile() bool {
	return c.IsHealthy && c.RoundTrip >= max(minOfferRoundTrip, 2*c.DiskTime) && c.Bytes <= maxOfferBytes && !c.HasRival
}

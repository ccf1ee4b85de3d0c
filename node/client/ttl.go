package client

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/textfile"
)

// MinTTL and MaxTTL are the limits of a value's time to live.
const (
	MinTTL = time.Second
	MaxTTL = 3650 * day

	day = 24 * time.Hour
)

// KeepTTL, as the TTL of a [Value], preserves the expiry time of the value being replaced. If that
// value has no TTL, neither does the new value. If the key does not exist, the error is
// [ErrNotFound].
const KeepTTL time.Duration = -1

// formatTTL formats ttl for the "ttl" parameter.
func formatTTL(ttl time.Duration) string {
	if ttl == KeepTTL {
		return "keep"
	}
	return ttl.String()
}

// SetTTL makes the value of key expire after ttl, or removes its TTL if ttl is 0. It neither
// changes nor transfers the value. It counts as a write, so the value gets a new ETag and watches
// report it.
//
// The error is [ErrNotFound] if the key does not exist. condition, level and the other errors are
// the same as for [Client.PutIf].
func (c *Client) SetTTL(
	ctx context.Context, key string, ttl time.Duration, condition Condition, level Level,
) (Receipt, error) {
	q := newPut(Value{TTL: ttl})
	q.query.Set("value", "keep")
	condition.applyTo(&q)
	return c.writeKey(ctx, "set TTL of", key, level, q)
}

var errTTL = errors.New("must be from 1s to 3650d, such as 90s, 30m, 12h or 7d")

// ParseTTL parses a time to live such as 30s, 1h30m, 30min, 1w or a plain number of seconds. If
// text is invalid or outside the range from MinTTL to MaxTTL, the error describes the valid values.
func ParseTTL(text string) (time.Duration, error) {
	if strings.Trim(text, "0123456789.") == "" { // Python's total_seconds() gives 1800.0
		text += "s"
	}
	ttl, err := textfile.ParseDuration(text)
	if err != nil || ttl < MinTTL || ttl > MaxTTL {
		return 0, errTTL
	}
	return ttl, nil
}

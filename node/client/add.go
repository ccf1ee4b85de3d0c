package client

import (
	"context"
	"net/http"
	"strconv"
	"time"
)

// Add atomically adds n, which may be negative, to the integer stored under key and returns the new
// value. A missing key counts as 0. Concurrent calls are all counted, even if they use different
// nodes. level must be Default or at least a majority. The receipt has no ETag.
//
// If ttl is not 0 and the value has no TTL yet, the value expires after ttl. The counter therefore
// restarts at 0 after that time, no matter how often it is incremented.
//
// An addition is never applied twice. If the error matches [ErrMaybeExecuted], as after a lost
// connection, n may or may not have been added. [ErrConflict] means that the value is not an integer
// or that the sum would overflow 64 bits.
func (c *Client) Add(
	ctx context.Context, key string, n int64, ttl time.Duration, level Level,
) (sum int64, receipt Receipt, err error) {
	q := newCall("add to", http.MethodPost, "", http.StatusOK, &sum)
	q.query.Set("add", strconv.FormatInt(n, 10))
	if ttl != 0 {
		q.query.Set("ttl", formatTTL(ttl))
	}
	receipt, err = c.writeKey(ctx, q.verb, key, level, q)
	return sum, receipt, err
}

package client

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"time"
)

// Conflicts is one page of the keys that have conflicting values.
type Conflicts struct {
	Conflicts []Conflict `json:"conflicts"`
	// Next is the cursor for the next page. It is empty on the last page.
	Next string `json:"next"`
	// Body is the raw response body.
	Body []byte `json:"-"`
}

// Conflict is a key that has conflicting values.
type Conflict struct {
	Key string `json:"key"`
	// Lost is the number of conflicting values besides the current value. Since is the time at
	// which the first was detected.
	Lost  int       `json:"lost"`
	Since time.Time `json:"since"`
}

// Values contains the current value of a key and the values that conflict with it.
type Values struct {
	Key string `json:"key"`
	// ETag identifies this set of values. A write with it as [Condition].ETag resolves the conflict
	// by replacing all of the values.
	ETag   string          `json:"etag"`
	Values []ConflictValue `json:"values"`
	// Body is the raw response body.
	Body []byte `json:"-"`
}

// ConflictValue is one of the [Values] of a key. Its Content is omitted if the values exceed 1 MiB
// in total. Use [Client.GetConflicting] to fetch it in that case.
type ConflictValue struct {
	// ETag identifies the version of the value.
	ETag string `json:"etag"`
	// Current is set for the value that Get returns.
	Current bool `json:"current"`
	// Written is the time at which the value was written. Node is the name of the node that
	// coordinated the write, or empty if it is no longer known.
	Written time.Time `json:"written"`
	Node    string    `json:"node,omitempty"`
	// Lost is the time at which the conflict was detected. It is zero for the current value.
	Lost time.Time `json:"lost,omitzero"`
	// Deleted is set for a delete that conflicts with a value. Its Content is an empty value.
	Deleted bool  `json:"deleted,omitempty"`
	Size    int64 `json:"size"`
	// Ends is the expiry time, or zero if the value has no TTL.
	Ends time.Time `json:"ends,omitzero"`
	Content
}

// Conflicts returns one page of the keys that have conflicting values. Pass an empty after for the
// first page, and the previous page's Next for later pages. limit is the maximum page size, from 1
// to [MaxPage]. Zero means the node's default of 100.
func (c *Client) Conflicts(ctx context.Context, after string, limit int) (Conflicts, error) {
	var page Conflicts
	q := newGet("list conflicts", "/-/conflicts", &page)
	setNonEmpty(q.query, "after", after)
	if limit != 0 {
		q.query.Set("limit", strconv.Itoa(limit))
	}
	r, err := c.do(ctx, q)
	page.Body = r.body
	return page, err
}

// AllConflicts yields all keys that have conflicting values. The iteration stops after an error.
func (c *Client) AllConflicts(ctx context.Context) iter.Seq2[Conflict, error] {
	return func(yield func(Conflict, error) bool) {
		for after := ""; ; {
			page, err := c.Conflicts(ctx, after, MaxPage)
			if err != nil {
				yield(Conflict{}, err)
				return
			}
			for _, conflict := range page.Conflicts {
				if !yield(conflict, nil) {
					return
				}
			}
			if after = page.Next; after == "" {
				return
			}
		}
	}
}

// Values returns all values of key. The current value, if any, comes first, followed by the
// conflicting values from newest to oldest.
func (c *Client) Values(ctx context.Context, key string) (Values, error) {
	var values Values
	r, err := c.doFor(ctx, key, newGet("values of", "/-/conflicts/", &values))
	values.Body = r.body
	return values, err
}

// GetConflicting returns the conflicting value of key that has the given ETag. The error is
// [ErrNotFound] if it no longer exists.
func (c *Client) GetConflicting(ctx context.Context, key, etag string) (Value, error) {
	q := newGet("conflicting value of", "/-/conflicts/", nil)
	q.query.Set("etag", etag)
	r, err := c.doFor(ctx, key, q)
	if err != nil {
		return Value{}, err
	}
	return Value{Data: r.body, ContentType: r.header.Get("Content-Type")}, nil
}

// Pick resolves a conflict by writing the value in all that has the given ETag, or by deleting the
// key if that value is Deleted. If the key's values have changed since all was read, Pick changes
// nothing and returns [ErrPrecondition].
func (c *Client) Pick(ctx context.Context, all Values, etag string, level Level) (Receipt, error) {
	for _, v := range all.Values {
		if v.ETag != etag {
			continue
		}
		if v.Deleted {
			return c.DeleteIf(ctx, all.Key, Condition{ETag: all.ETag}, level)
		}
		value, err := c.readConflictValue(ctx, all.Key, v, level)
		if err != nil {
			return Receipt{}, err
		}
		return c.PutIf(ctx, all.Key, value, Condition{ETag: all.ETag}, level)
	}
	return Receipt{}, fmt.Errorf("pick a value of %s: %w: no value has ETag %s", quoteKey(all.Key), ErrNotFound, etag)
}

// readConflictValue returns the data, content type and remaining TTL of v, fetching the data if
// necessary.
func (c *Client) readConflictValue(
	ctx context.Context, key string, v ConflictValue, level Level,
) (value Value, err error) {
	content := v.Value()
	switch {
	case content != nil:
		value = *content
	case v.Current:
		value, _, err = c.Get(ctx, key, level)
	default:
		value, err = c.GetConflicting(ctx, key, v.ETag)
	}
	if !v.Ends.IsZero() {
		value.TTL = max(MinTTL, time.Until(v.Ends))
	}
	return value, err
}

package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strconv"
	"time"
)

const (
	historyPath         = "/-/history"
	historyStatesPath   = "/-/history-states"
	historyPrefixesPath = "/-/history-prefixes"
)

// The limits of the history of a key.
const (
	DefaultRevisions   = 20
	MaxRevisions       = 1000
	DefaultRevisionAge = 30 * day
)

// ErrNotCovered means that the history does not show the state of a key at the requested time, or that history is off
// for a prefix.
var ErrNotCovered = errors.New("not covered by the history")

// Revision is a value or a delete in the history of a key.
type Revision struct {
	Key string `json:"key"`
	// ETag is the one that the write returned.
	ETag string    `json:"etag"`
	Time time.Time `json:"time"`
	// Author is the name of the writer's token, or its address if the cluster has no tokens. It is empty if it is
	// unknown, and if the request has a scoped token with another name.
	Author string `json:"author,omitempty"`
	// Size is the size of the value in bytes.
	Size    int64 `json:"size"`
	Deleted bool  `json:"deleted,omitempty"`
	// Erased is set if [Client.EraseHistory] has removed the value.
	Erased bool `json:"erased,omitempty"`
	// Current is set if the key has not been written since.
	Current bool `json:"current,omitempty"`
	// Gap is set if the history may lack writes directly before this one.
	Gap bool `json:"gap,omitempty"`
}

// KeyHistory is the result of [Client.History].
type KeyHistory struct {
	Key string `json:"key"`
	// Enabled is set if history is on for the key.
	Enabled bool `json:"enabled"`
	// Revisions starts with the newest revision.
	Revisions []Revision `json:"revisions"`
}

// RevisionPage is one page of the revisions under a prefix.
type RevisionPage struct {
	Revisions []Revision `json:"revisions"`
	// Next is the cursor for the next page. It is empty on the last page.
	Next string `json:"next"`
}

// PastState compares the state of a key at some time with its current state.
type PastState struct {
	Key string `json:"key"`
	// Covered is false if the past state is unknown.
	Covered bool `json:"covered"`
	// ETag and Size describe the past value. ETag is empty if the key did not exist, or if Covered is false.
	ETag string `json:"etag,omitempty"`
	Size int64  `json:"size"`
	// CurrentETag is empty if the key has no value now.
	CurrentETag string `json:"current_etag,omitempty"`
	// Changed is set if the past state is known, and differs in its value, content type or existence.
	Changed bool `json:"changed"`
	// Protected is set in addition to Changed if a rollback must leave the key alone, because its current value is a
	// lock, has a TTL, or was not recorded.
	Protected bool `json:"protected,omitempty"`
	// Reason is a clause, such as "it is a lock", that explains why Covered is false or Protected is set.
	Reason string `json:"reason,omitempty"`
	// Content is the past value if Changed is set. Above 1 MiB it is omitted, and [Client.GetRevision] returns it.
	Content
}

// PastStates is one page of the states under a prefix.
type PastStates struct {
	At     time.Time   `json:"at"`
	States []PastState `json:"states"`
	// Since is the time from which the list is complete. If At is earlier, keys that were deleted before Since may be
	// missing.
	Since time.Time `json:"since,omitzero"`
	// Next is the cursor for the next page. It is empty on the last page.
	Next string `json:"next"`
}

// HistoryLimits are the options of [Client.EnableHistory]. A zero field keeps the current limit, or selects the
// default.
type HistoryLimits struct {
	// Revisions is the number of revisions per key, from 1 to MaxRevisions.
	Revisions int
	// MaxAge is how long a revision is kept after it was replaced, from MinTTL to MaxTTL.
	MaxAge time.Duration
}

// HistoryPrefix is a prefix whose keys have a history.
type HistoryPrefix struct {
	Prefix string `json:"prefix"`
	// Revisions and MaxAgeSeconds are as in [HistoryLimits].
	Revisions     int   `json:"revisions"`
	MaxAgeSeconds int64 `json:"max_age_seconds"`
	// Since is when history was turned on, or a later time up to which deleted keys may have left no revision.
	Since time.Time `json:"since"`
}

// MaxAge returns MaxAgeSeconds as a duration.
func (p HistoryPrefix) MaxAge() time.Duration { return time.Duration(p.MaxAgeSeconds) * time.Second }

// HistoryPrefixList lists the prefixes with history in ascending order.
type HistoryPrefixList struct {
	Prefixes []HistoryPrefix `json:"prefixes"`
}

// HistoryEnabled is the result of [Client.EnableHistory].
type HistoryEnabled struct {
	HistoryPrefix
	// Unconfirmed names the nodes that did not confirm the change. They apply it when they reach a majority.
	Unconfirmed []string `json:"unconfirmed,omitempty"`
}

// HistoryDisabled is the result of [Client.DisableHistory].
type HistoryDisabled struct {
	// Deleted is the number of deleted revisions.
	Deleted int `json:"deleted"`
	// More is set if the request must be repeated to delete further revisions. DisableHistory does that itself.
	More bool `json:"more,omitempty"`
	// Unconfirmed is as in [HistoryEnabled].
	Unconfirmed []string `json:"unconfirmed,omitempty"`
}

// HistoryErased is the result of [Client.EraseHistory].
type HistoryErased struct {
	// Revisions and Conflicts count the earlier and the conflicting values that were removed.
	Revisions int `json:"revisions"`
	Conflicts int `json:"conflicts"`
}

// History returns the revisions of key, even if it has been deleted.
func (c *Client) History(ctx context.Context, key string) (history KeyHistory, err error) {
	q := newGet("history of", historyPath+"/", &history)
	q.isBulk = true
	_, err = c.doFor(ctx, key, q)
	return history, err
}

// Revisions yields the revisions of the keys that start with prefix, key by key and newest first. The iteration stops
// after an error, which is [ErrNotCovered] if history is off for all of those keys.
func (c *Client) Revisions(ctx context.Context, prefix string) iter.Seq2[Revision, error] {
	return func(yield func(Revision, error) bool) {
		for after := ""; ; {
			var page RevisionPage
			q := newHistoryPage("list revisions", historyPath, prefix, after, &page)
			if _, err := c.do(ctx, q); err != nil {
				yield(Revision{}, err)
				return
			}
			for _, r := range page.Revisions {
				if !yield(r, nil) {
					return
				}
			}
			if after = page.Next; after == "" {
				return
			}
		}
	}
}

func newHistoryPage(verb, path, prefix, after string, page any) request {
	q := newGet(verb, path, page)
	q.isBulk = true
	q.isCostly = true
	q.query.Set("limit", strconv.Itoa(MaxPage))
	setNonEmpty(q.query, "prefix", prefix)
	setNonEmpty(q.query, "after", after)
	return q
}

// GetRevision returns the value of the revision of key that has the given ETag. The error is [ErrNotFound] if that
// revision is a delete, or has been trimmed or erased.
func (c *Client) GetRevision(ctx context.Context, key, etag string) (Value, error) {
	return c.getPastValue(ctx, key, "etag", etag)
}

// GetAt returns the value that key had at a time. The error is [ErrNotFound] if the key did not exist, and
// [ErrNotCovered] if its state is unknown.
func (c *Client) GetAt(ctx context.Context, key string, at time.Time) (Value, error) {
	return c.getPastValue(ctx, key, "at", formatTime(at))
}

func (c *Client) getPastValue(ctx context.Context, key, parameter, text string) (Value, error) {
	q := newGet("get earlier value of", historyPath+"/", nil)
	q.query.Set(parameter, text)
	r, err := c.doFor(ctx, key, q)
	if err != nil {
		return Value{}, err
	}
	return Value{Data: r.body, ContentType: r.header.Get("Content-Type")}, nil
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// StateAt compares the state of key at a time with its current state.
func (c *Client) StateAt(ctx context.Context, key string, at time.Time) (PastState, error) {
	var page PastStates
	q := newGet("get earlier state of", historyStatesPath, &page)
	q.key = key
	q.isBulk = true
	q.query.Set("key", key)
	q.query.Set("at", formatTime(at))
	if err := checkKey(key); err != nil {
		return PastState{}, q.wrap(err)
	}
	if _, err := c.do(ctx, q); err != nil {
		return PastState{}, err
	}
	if len(page.States) != 1 {
		return PastState{}, q.wrap(fmt.Errorf("%w: %d states for one key", ErrNotSnakes, len(page.States)))
	}
	return page.States[0], nil
}

// StatesAt is StateAt for the keys with a prefix that exist, or may have existed at that time. It yields pages, first
// of the existing keys and then of the deleted ones. A key that is written meanwhile may be missing or appear twice.
// The iteration stops after an error, which is [ErrNotCovered] if history is off for all keys with that prefix.
//
// To undo changes, write each state that is Changed and not Protected, on the condition of its CurrentETag.
func (c *Client) StatesAt(ctx context.Context, prefix string, at time.Time) iter.Seq2[PastStates, error] {
	return func(yield func(PastStates, error) bool) {
		for after := ""; ; {
			var page PastStates
			q := newHistoryPage("list earlier states", historyStatesPath, prefix, after, &page)
			q.query.Set("at", formatTime(at))
			_, err := c.do(ctx, q)
			if after = page.Next; !yield(page, err) || err != nil || after == "" {
				return
			}
		}
	}
}

// HistoryPrefixes returns the prefixes whose keys have a history. It requires the admin role and a majority.
func (c *Client) HistoryPrefixes(ctx context.Context) ([]HistoryPrefix, error) {
	var list HistoryPrefixList
	_, err := c.do(ctx, newGet("list prefixes with history", historyPrefixesPath, &list))
	return list.Prefixes, err
}

// EnableHistory turns history on for the plain keys that start with prefix, or changes its limits. Every reachable
// node records their writes when the call returns. It takes about three seconds if a node is down. It requires the
// admin role and a majority.
//
// The error is [ErrConflict] if prefix overlaps with another one or with a database, or if a node runs a release
// before 1.16.0.
func (c *Client) EnableHistory(ctx context.Context, prefix string, l HistoryLimits) (done HistoryEnabled, err error) {
	q := newCall("turn history on", http.MethodPut, historyPrefixesPath, http.StatusOK, &done)
	q.query.Set("prefix", prefix)
	if l.Revisions != 0 {
		q.query.Set("revisions", strconv.Itoa(l.Revisions))
	}
	if l.MaxAge != 0 {
		q.query.Set("max-age", l.MaxAge.String())
	}
	_, err = c.do(ctx, q)
	return done, err
}

// DisableHistory turns history off for a prefix, and deletes its revisions. It requires the admin role and a majority.
// The error is [ErrNotFound] if history is not on for exactly that prefix.
func (c *Client) DisableHistory(ctx context.Context, prefix string) (total HistoryDisabled, _ error) {
	for isFirst := true; ; isFirst = false {
		var done HistoryDisabled
		q := newCall("turn history off", http.MethodDelete, historyPrefixesPath, http.StatusOK, &done)
		q.query.Set("prefix", prefix)
		_, err := c.do(ctx, q)
		if !isFirst && errors.Is(err, ErrNotFound) { // no revision was left
			return total, nil
		}
		total.Deleted += done.Deleted
		total.Unconfirmed = append(total.Unconfirmed, done.Unconfirmed...)
		if err != nil || !done.More {
			return total, err
		}
	}
}

// EraseHistory removes the earlier values and the conflicting values of key. The current value remains, and so do
// the times and authors of the revisions. It requires the admin role and a majority, and is safe to repeat.
func (c *Client) EraseHistory(ctx context.Context, key string) (done HistoryErased, err error) {
	_, err = c.doFor(ctx, key, newCall("erase history of", http.MethodDelete, historyPath+"/", http.StatusOK, &done))
	return done, err
}

package api

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// ConflictsPath is the path of the keys with conflicting values. With a slash and a key after it,
// it is the path of all values of that key.
const ConflictsPath = "/-/conflicts"

// conflicts is a page of the keys with conflicting values.
type conflicts struct {
	Conflicts []conflict `json:"conflicts"`
	Next      string     `json:"next"`
}

type conflict struct {
	client.Conflict
	Name string `json:"name,omitempty"`
}

func (a *API) listConflicts(w *web.Response, r *http.Request, args arguments) error {
	after, _ := args.lookup("after")
	limit, err := parseLimit(args)
	if err != nil {
		return err
	}
	page, receipt, err := a.Coordinator.ConflictsWithin(r.Context(), "", after, limit, args.level)
	w.SetAcks(receipt)
	if errors.Is(err, replication.ErrBadSpan) {
		return errkind.Errorf(errkind.ErrBadParameter, "after must be the next field of the previous page, not %q.", web.Truncate(after))
	}
	if err != nil {
		return err
	}
	answer := conflicts{Conflicts: make([]conflict, len(page.Found)), Next: page.Next}
	for i, c := range page.Found {
		answer.Conflicts[i] = conflict{client.Conflict{Key: c.Key, Lost: c.Losers, Since: c.Since.Truncate(time.Millisecond)}, nameOf(c.Key)}
	}
	return w.Send(http.StatusOK, "application/json", web.EncodeLine(answer))
}

// getConflict answers with all values of a key, or with one of the conflicting ones as it was
// written.
func (a *API) getConflict(w *web.Response, r *http.Request, args arguments) error {
	if tag, present := args.lookup("etag"); present {
		return a.getConflictingValue(w, r, args.key, tag)
	}
	local, _ := a.Store.Lookup(args.key) // see readValue
	largest := max(maxValueBytes, local.Size, a.Coordinator.LargestLoser(args.key))
	return w.WithLimit(r.Context(), a.readLimiter, largest, func() error {
		if err := w.ReserveMemory(r.Context(), a.responseMemory, valueCopies*maxValueBytes); err != nil {
			return err
		}
		answer, receipt, err := a.readAllValues(r.Context(), args.key)
		w.SetAcks(receipt)
		if err != nil {
			return err
		}
		w.Set("Etag", answer.ETag)
		return w.Send(http.StatusOK, "application/json", web.EncodeLine(answer))
	})
}

// readAllValues returns all values of a key: the current one first, then the newest ones. The first
// maxValueBytes come with their bytes. It has only one of the larger values in memory at a time.
func (a *API) readAllValues(ctx context.Context, key string) (client.Values, replication.Receipt, error) {
	current, receipt, err := a.Coordinator.Get(ctx, key, replication.LevelDefault)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return client.Values{}, receipt, err
	}
	exists := err == nil
	conflicting, _, err := a.Coordinator.Losers(ctx, key, replication.LevelDefault)
	if err != nil {
		return client.Values{}, receipt, err
	}
	answer := client.Values{Key: key, ETag: formatAllValuesTag(current.Version, exists, conflicting), Values: []client.ConflictValue{}}
	left := maxValueBytes
	add := func(l replication.Loser, isCurrent bool) {
		v := client.ConflictValue{
			ETag: formatETag(l.Version), Current: isCurrent, Written: l.Version.Time().Truncate(time.Millisecond), Node: l.Node, Lost: l.Since,
			Deleted: l.Deleted, Size: int64(len(l.Value)),
		}
		if l.Ends != 0 {
			v.Ends = time.UnixMilli(a.ToWall(l.Ends)).UTC()
		}
		if left -= len(l.Value); left >= 0 {
			v.Content = contentOf(l.Record)
		}
		answer.Values = append(answer.Values, v)
	}
	if exists {
		add(replication.Loser{Record: current, Node: a.Coordinator.Writer(current.Version)}, true)
	}
	// The members are about to discard all but the last MaxLosers.
	for _, v := range slices.Backward(conflicting[max(0, len(conflicting)-replication.MaxLosers):]) {
		l, err := a.Coordinator.Loser(ctx, key, v)
		switch {
		case errors.Is(err, replication.ErrNotFound): // it was settled meanwhile
		case err != nil:
			return client.Values{}, receipt, err
		default:
			add(l, false)
		}
	}
	return answer, receipt, nil
}

// getConflictingValue sends one conflicting value as it was written.
func (a *API) getConflictingValue(w *web.Response, r *http.Request, key, tag string) error {
	original, _, _ := cutTag(tag)
	v, err := version.Parse(strings.Trim(original, `"`))
	if err != nil {
		return errkind.Errorf(errkind.ErrBadParameter, "etag must be the ETag of a conflicting value, not %q.", web.Truncate(tag))
	}
	var value replication.Loser
	err = w.WithLimit(r.Context(), a.readLimiter, a.Coordinator.LargestLoser(key), func() error {
		value, err = a.Coordinator.Loser(r.Context(), key, v)
		if err == nil {
			err = w.ReserveMemory(r.Context(), a.responseMemory, int64(len(value.Value)))
		}
		return err
	})
	if err != nil {
		return err
	}
	setVersionHeaders(w, value.Version)
	a.setExpires(w, value.Ends)
	sendValue(w, r, value.Record)
	return nil
}

// noValue stands for the current value in the ETag for all values of a key without one.
const noValue = "none"

// formatAllValuesTag returns the ETag for all values of a key: the version of the current one, or
// noValue, and a checksum of the conflicting ones. A write with it in If-Match settles the conflict.
func formatAllValuesTag(current version.Version, exists bool, conflicting []version.Version) string {
	text := noValue
	if exists {
		text = current.String()
	}
	return `"` + text + "+" + checksumVersions(conflicting) + `"`
}

func checksumVersions(versions []version.Version) string {
	sum := crc32.NewIEEE()
	for _, v := range versions {
		b, _ := v.AppendBinary(nil) // the error is always nil
		_, _ = sum.Write(b)         // as above
	}
	return fmt.Sprintf("%08x", sum.Sum32())
}

// settleConflict calls write. If the condition is for all values of key, it does so only if the
// conflicting ones are still the same, and then discards them.
func (c precondition) settleConflict(ctx context.Context, to *access.Coordinator, key string, write func() (replication.Receipt, error)) (replication.Receipt, error) {
	if !c.settles {
		return write()
	}
	conflicting, receipt, err := to.Losers(ctx, key, replication.LevelDefault)
	if err != nil {
		return receipt, err
	}
	if checksumVersions(conflicting) != c.conflicting {
		return receipt, errkind.Errorf(errkind.ErrPrecondition, "The conflicting values of this key have changed since you read them. Nothing was written. "+
			"GET /-/conflicts/%s returns the current values.", key)
	}
	receipt, err = write()
	if err == nil {
		// If this fails, the value is written all the same, and the conflict remains.
		_ = to.Settle(ctx, key, conflicting)
	}
	return receipt, err
}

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
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// ConflictsPath is the path that lists the keys with conflicting values. ConflictsPath/KEY returns
// all values of one key.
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
	after := args.get("after")
	limit, err := parseLimit(args)
	if err != nil {
		return err
	}
	page, receipt, err := a.Coordinator.ConflictsWithin(r.Context(), "", after, limit, args.level)
	w.SetAcks(receipt)
	if errors.Is(err, replication.ErrBadSpan) {
		return errkind.Errorf(errkind.ErrBadParameter, "after must be the next field of the previous page, not %q.",
			errkind.Truncate(after))
	}
	if err != nil {
		return err
	}
	body := conflicts{Conflicts: make([]conflict, len(page.Found)), Next: page.Next}
	for i, c := range page.Found {
		found := client.Conflict{Key: c.Key, Lost: c.Count, Since: c.Since.Truncate(time.Millisecond)}
		body.Conflicts[i] = conflict{found, nameOf(c.Key)}
	}
	return w.SendJSON(http.StatusOK, body)
}

// getConflict responds with all values of a key as JSON or, given an etag parameter, with one
// conflicting value as the raw body.
func (a *API) getConflict(w *web.Response, r *http.Request, args arguments) error {
	if tag, present := args.lookup("etag"); present {
		return a.getConflictingValue(w, r, args.key, tag)
	}
	local, _ := a.Store.Lookup(args.key) // estimates the size; see readValue
	largest := max(maxValueBytes, local.Size, a.Coordinator.LargestConflictSize(args.key))
	return w.WithReadLimit(r.Context(), a.Limits.Reads, largest, func() error {
		if err := w.ReserveMemory(r.Context(), a.Limits.Responses, valueCopies*maxValueBytes); err != nil {
			return err
		}
		body, receipt, err := a.readAllValues(r.Context(), args.key)
		w.SetAcks(receipt)
		if err != nil {
			return err
		}
		w.Set("Etag", body.ETag)
		return w.SendJSON(http.StatusOK, body)
	})
}

// readAllValues returns the current value of a key, followed by its conflicting values from newest
// to oldest. It includes their content until the total exceeds maxValueBytes. It holds at most one
// of the remaining values in memory at a time.
func (a *API) readAllValues(ctx context.Context, key string) (client.Values, replication.Receipt, error) {
	current, receipt, err := a.Coordinator.Get(ctx, key, replication.LevelDefault)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return client.Values{}, receipt, err
	}
	exists := err == nil
	conflicting, _, err := a.Coordinator.ConflictVersions(ctx, key, replication.LevelDefault)
	if err != nil {
		return client.Values{}, receipt, err
	}
	body := client.Values{
		Key:    key,
		ETag:   formatAllValuesTag(current.Version, exists, conflicting),
		Values: []client.ConflictValue{},
	}
	left := maxValueBytes
	add := func(l replication.ConflictValue, isCurrent bool) {
		v := client.ConflictValue{
			ETag:    formatETag(l.Version),
			Current: isCurrent,
			Written: l.Version.Time().Truncate(time.Millisecond),
			Node:    l.Node,
			Lost:    l.Since,
			Deleted: l.Deleted,
			Size:    int64(len(l.Value)),
		}
		if l.Ends != 0 {
			v.Ends = time.UnixMilli(a.ToWall(l.Ends)).UTC()
		}
		left -= len(l.Value)
		if left >= 0 {
			v.Content = contentOf(l.Record)
		}
		body.Values = append(body.Values, v)
	}
	if exists {
		add(replication.ConflictValue{Record: current, Node: a.Coordinator.WriterName(current.Version)}, true)
	}
	// Skip all but the newest MaxConflictsPerKey values, because the members are about to discard the rest.
	for _, v := range slices.Backward(conflicting[max(0, len(conflicting)-replication.MaxConflictsPerKey):]) {
		l, err := a.Coordinator.GetConflictValue(ctx, key, v)
		switch {
		case errors.Is(err, replication.ErrNotFound): // discarded in the meantime
		case err != nil:
			return client.Values{}, receipt, err
		default:
			add(l, false)
		}
	}
	return body, receipt, nil
}

// getConflictingValue sends one conflicting value as the raw body.
func (a *API) getConflictingValue(w *web.Response, r *http.Request, key, tag string) error {
	original, _, _ := cutTag(tag)
	v, err := version.Parse(strings.Trim(original, `"`))
	if err != nil {
		return errkind.Errorf(errkind.ErrBadParameter, "etag must be the ETag of a conflicting value, not %q.",
			errkind.Truncate(tag))
	}
	var value replication.ConflictValue
	err = w.WithReadLimit(r.Context(), a.Limits.Reads, a.Coordinator.LargestConflictSize(key), func() error {
		value, err = a.Coordinator.GetConflictValue(r.Context(), key, v)
		if err == nil {
			err = w.ReserveMemory(r.Context(), a.Limits.Responses, int64(len(value.Value)))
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

// noValue replaces the version in the ETag for all values if the key has no current value.
const noValue = "none"

// formatAllValuesTag returns the ETag for all values of a key. It consists of the current version,
// or noValue, and a checksum of the conflicting versions. A write with this ETag in If-Match
// resolves the conflict.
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
		_, _ = sum.Write(b)         // never fails
	}
	return fmt.Sprintf("%08x", sum.Sum32())
}

// resolveConflict calls write. If the precondition covers all values of key, it first checks that
// the conflicting values are unchanged, and discards them after a successful write.
func (c precondition) resolveConflict(
	ctx context.Context, to *access.Coordinator, key string, write func() (replication.Receipt, error),
) (replication.Receipt, error) {
	if !c.resolves {
		return write()
	}
	conflicting, receipt, err := to.ConflictVersions(ctx, key, replication.LevelDefault)
	if err != nil {
		return receipt, err
	}
	if checksumVersions(conflicting) != c.conflicting {
		return receipt, errkind.Errorf(errkind.ErrPrecondition,
			"The conflicting values of this key have changed since you read them. Nothing was written. "+
				"GET /-/conflicts/%s returns the current values.", key)
	}
	receipt, err = write()
	if err == nil {
		// If this fails, the write has still succeeded, and the conflict remains.
		_ = to.ResolveConflict(ctx, key, conflicting)
	}
	return receipt, err
}

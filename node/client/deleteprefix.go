package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// deleteIdleTimeout is the timeout for one step of a bulk delete. A node responds within 20 s,
// unless members fail in the meantime.
const deleteIdleTimeout = 45 * time.Second

// PrefixDeletion selects the keys to delete: either the keys that start with a non-empty Prefix, or
// all keys if All is set.
type PrefixDeletion struct {
	Prefix string
	All    bool
	// Marker resumes an interrupted deletion. See [PrefixDeleted].
	Marker string
}

// PrefixDeleted is the result of [Client.DeletePrefix].
type PrefixDeleted struct {
	// Deleted is the number of deleted keys.
	Deleted int `json:"deleted"`
	// Marker is empty if the deletion is complete. Otherwise, pass it to another call to resume.
	Marker string `json:"marker"`
}

// DeletePrefix deletes all keys with a prefix that exist when the deletion starts. Values written
// after that are kept, even if the deletion has not reached their key yet. If DeletePrefix returns
// nil, a majority of the members has stored the deletes. A concurrent write at level One can be
// deleted after a recent conditional write of its key, or shortly after a member has crashed.
//
// The deletion starts at a server that responds, as after [Client.Connect]. After the first key, it
// fails over to the next server if that one is lost or stays silent for 45 s. On error, DeletePrefix
// returns the count so far and, if any node responded, the Marker. Reads in a [Client.Session] do not
// wait for these deletes.
func (c *Client) DeletePrefix(ctx context.Context, d PrefixDeletion) (PrefixDeleted, error) {
	patient := c.clone()
	patient.idleTimeout = deleteIdleTimeout
	defer func() { c.firstServer.Store(patient.firstServer.Load()) }()
	total := PrefixDeleted{Marker: d.Marker}
	if len(c.servers.load()) > 1 {
		if err := patient.Connect(ctx); err != nil {
			return total, fmt.Errorf("delete by prefix: %w", err)
		}
	}
	// The first request deletes only one key, so that the marker arrives quickly. Without the marker,
	// a retry would start a new deletion, and would also delete the keys written in between.
	for limit := 1; ; limit = 0 {
		step, err := patient.deleteSome(ctx, d, total.Marker, limit)
		if err != nil {
			return total, err
		}
		total.Deleted += step.Deleted
		total.Marker = step.Marker
		if total.Marker == "" {
			return total, nil
		}
	}
}

// deleteSome asks a node to delete up to limit keys, or as many as it has time for if limit is 0.
func (c *Client) deleteSome(
	ctx context.Context, d PrefixDeletion, marker string, limit int,
) (step PrefixDeleted, err error) {
	q := newCall("delete by prefix", http.MethodDelete, "/-/keys", http.StatusOK, &step)
	q.isBulk = true
	q.isIdempotent = marker != "" // the marker has the time at which the deletion started
	setNonEmpty(q.query, "prefix", d.Prefix)
	setNonEmpty(q.query, "marker", marker)
	setFlag(q.query, "all", d.All)
	if limit > 0 {
		q.query.Set("limit", strconv.Itoa(limit))
	}
	// The retry skips the silent server.
	for untried := len(c.servers.load()) - 1; ; untried-- {
		_, err = c.do(ctx, q)
		if !errors.Is(err, errIdle) || untried <= 0 || q.onlyOnce() {
			return step, err
		}
	}
}

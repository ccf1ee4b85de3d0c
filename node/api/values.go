package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// maxValueBytes limits the values in one page of a list together, and the value in an event of
	// a watch. Clients read larger values by themselves. So neither needs much memory, here or
	// there.
	maxValueBytes = 1 << 20
	// valueCopies is how often a value in JSON is in memory: as a record, as text, and in the
	// answer, which has spare capacity.
	valueCopies = 4
)

func contentOf(r replication.Record) client.Content {
	return client.ContentOf(&client.Value{Data: r.Value, ContentType: r.ContentType})
}

// addValues adds keys with their values to a page, until these have maxValueBytes. It returns the
// key after which the list goes on.
func (a *API) addValues(w *web.Response, r *http.Request, p *pageWriter, found replication.Listing, q listQuery) (next string, err error) {
	var size int64
	for _, e := range found.Keys {
		size = min(size+e.Size, maxValueBytes)
	}
	next = found.Next
	err = w.WithLimit(r.Context(), a.readLimiter, size, func() error {
		if err := w.ReserveMemory(r.Context(), a.responseMemory, valueCopies*size); err != nil {
			return err
		}
		left := int64(maxValueBytes)
		for i, e := range found.Keys {
			if e.Size > maxValueBytes {
				p.addKey(e, nil)
				continue
			}
			record, err := a.getListed(r.Context(), e, q)
			size := int64(len(record.Value))
			switch {
			case r.Context().Err() != nil:
				return r.Context().Err()
			case errors.Is(err, replication.ErrNotFound): // it was deleted meanwhile
			case err != nil: // a client that reads the value by itself gets the error
				p.addKey(e, nil)
			case size > maxValueBytes: // a larger value was written meanwhile
				p.addKey(replication.Entry{Key: e.Key, Meta: record.Meta()}, nil)
			case size > left && i > 0:
				next = found.Keys[i-1].Key
				return nil
			default:
				p.addKey(replication.Entry{Key: e.Key, Meta: record.Meta()}, &client.Value{Data: record.Value, ContentType: record.ContentType})
				left -= size
			}
		}
		return nil
	})
	return next, err
}

// getListed returns the record of a key in a list. Nearly always this node has the version of the
// list.
func (a *API) getListed(ctx context.Context, e replication.Entry, q listQuery) (replication.Record, error) {
	record, err := a.Store.Get(e.Key)
	if err != nil || record.Version != e.Version {
		record, _, err = a.getRecord(ctx, e.Key, q.level, q.writes)
	}
	record.Ends = a.ToWall(record.Ends)
	return record, err
}

// getRecord reads a record from the replicas. If this node had to see writes first, it is one of
// them.
func (a *API) getRecord(ctx context.Context, key string, level replication.Level, writes []version.Version) (replication.Record, replication.Receipt, error) {
	if writes == nil {
		return a.Coordinator.Get(ctx, key, level)
	}
	return a.Coordinator.GetHere(ctx, key, level)
}

// valueEvent is an event with a value.
type valueEvent struct {
	event
	client.Content
}

// addValueEvent adds the event of a change with the current value of its key, which may be newer.
// Large events are sent at once.
func (s *watchStream) addValueEvent(ctx context.Context, c replication.Held, id string) error {
	// A damaged record has size 0, and Record below returns its error.
	local, _ := s.api.Store.Lookup(c.Key)
	if c.Deleted && local.Version.Compare(c.Version) > 0 {
		s.AddID(id) // the client gets the newer value later, or has got it already
		return nil
	}
	memory := int64(0)
	if local.Size > backpressure.SmallBody {
		memory = valueCopies * local.Size
	}
	if c.Deleted || local.Size > maxValueBytes || memory > 0 && s.api.responseMemory.Acquire(ctx, memory) != nil {
		addChange(&s.EventText, c, id) // the client can read the value by itself
		return nil
	}
	if memory > 0 {
		defer s.api.responseMemory.Release(memory)
	}
	switch record, err := s.watch.Record(c.Key); {
	case errors.Is(err, replication.ErrNotFound):
		s.AddID(id) // a later event says what happened to the key
	case err != nil || len(record.Value) > maxValueBytes:
		addChange(&s.EventText, c, id)
	case record.Deleted:
		addChange(&s.EventText, replication.Held{Key: c.Key, Version: record.Version, Deleted: true}, id)
	default:
		s.AddEvent(string(client.Put), id, valueEvent{newEvent(c.Key, record.Version), contentOf(record)})
	}
	if len(s.EventText) > backpressure.SmallBody {
		return s.Flush()
	}
	return nil
}

package txrun

import (
	"context"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// session is the command.Session for commands on the whole database. It replaces the methods that access keys.
type session struct {
	command.Session
	runner *runner
}

// Database implements command.Session.
func (s session) Database() command.Database {
	return database{s.runner.names.ListedBy(lister{s.runner}), s.runner}
}

// ReserveReply implements command.Session. The transaction limits what a listing reads.
func (session) ReserveReply(int64) error { return nil }

// TypesOf implements command.Session.
func (s session) TypesOf(names [][]byte) []resp.Reply {
	typeName := []byte("type")
	cmd, _ := command.Find(typeName)
	replies := make([]resp.Reply, len(names))
	for i, name := range names {
		replies[i] = s.runner.execute(cmd, [][]byte{typeName, name})
	}
	return replies
}

// Flush implements command.Session.
func (s session) Flush(all bool) error {
	r := s.runner
	prefix, err := r.Policy.NarrowWrite(head.Prefix(r.names.Number))
	switch {
	case err != nil:
		return err
	case all && dbnumber.Of(r.Policy.Grant.Prefix) != r.names.Number:
		return ErrOtherDatabase
	case r.reachesAll():
		r.tx.Flush()
		return nil
	}
	r.tx.DropHoldsWithin(prefix, "")
	span := replication.Span{Prefix: prefix, Limit: replication.MaxSpan}
	for {
		page := r.tx.List(span)
		for _, e := range page.Keys {
			r.tx.Delete(e.Key)
		}
		span.After = page.Next
		if page.Next == "" {
			return nil
		}
	}
}

func (r *runner) reachesAll() bool { return r.Policy.Grant.Reaches(head.Prefix(r.names.Number)) }

// lister implements keyspace.Lister.
type lister struct{ *runner }

// List implements keyspace.Lister.
func (l lister) List(
	_ context.Context, span replication.Span, _ replication.Level,
) (page replication.Listing, _ replication.Receipt, err error) {
	if span.Prefix, err = l.Policy.Narrow(span.Prefix); err == nil {
		err = span.Valid()
	}
	if err == nil {
		page = l.tx.List(span)
	}
	return page, replication.Receipt{}, err
}

// database implements command.Database.
type database struct {
	*keyspace.Database
	runner *runner
}

// Size implements command.Database. For a part of the database, it counts the records of this node.
func (d database) Size() int64 {
	if d.runner.reachesAll() {
		return d.runner.tx.Len()
	}
	return d.Database.Size()
}

// RandomKey implements command.Database. In a large database, this node's records are a good sample.
func (d database) RandomKey() ([]byte, error) {
	if name, _ := d.Database.RandomKey(); name != nil && d.runner.tx.Len() > replication.MaxSpan {
		if key, err := d.Key(name); err == nil && d.runner.tx.Get(key).Exists {
			return name, nil
		}
	}
	if d.runner.reachesAll() && d.runner.tx.Len() == 0 {
		return nil, nil
	}
	return d.RandomListedKey()
}

package command

import (
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// paged returns the container of a paged collection, or nil.
func (c *members) paged() *collection.Paged {
	p, _ := c.container.(*collection.Paged)
	return p
}

// storedBytes returns the size of the JSON, or of all pages.
func (c *members) storedBytes() int64 {
	if p := c.paged(); p != nil {
		return p.Bytes()
	}
	return c.Size()
}

// chooseContainer splits a collection that has grown into pages, and joins one that has shrunk. The two
// thresholds are far apart, so that a collection of constant size is not converted back and forth.
func (c *members) chooseContainer() {
	pages := c.entry.Pages
	if pages == nil || c.kind == collection.Stream {
		return
	}
	pageSize := int64(collection.PageSize(pages))
	if p := c.paged(); p != nil && p.Bytes() < pageSize/4 {
		c.container = newFlat(c.kind, c.all())
	}
	// Few members stay together for longer. They are typically a session or a job, which is read and
	// deleted whole, and Redis keeps them in insertion order.
	limit := pageSize
	if c.Len() <= maxListpackMembers {
		limit *= 4
	}
	if c.entry.MaxValue > 0 {
		limit = min(limit, c.entry.MaxValue)
	}
	if c.paged() == nil && c.Size() > limit {
		c.container = collection.PagedOf(c.kind, pages, c.all())
	}
}

// maxListed is how many members of a paged collection one command may hold in memory. Each takes
// up to 200 bytes on its way to the client, however short it is.
const maxListed = 500_000

// tooMany is the panic with which checkListed leaves a handler.
type tooMany struct{}

// checkListed fails the running command if count exceeds maxListed. That aborts its transaction.
func (c *members) checkListed(count int) {
	if count > maxListed && c.paged() != nil {
		panic(tooMany{})
	}
}

// recoverTooMany must be deferred. It turns the panic of checkListed into a reply.
func recoverTooMany(reply *resp.Reply) {
	switch cause := recover().(type) {
	case nil:
	case tooMany:
		*reply = resp.Errorf("%s the command selects more than %d members; use a scan, a smaller range or a count",
			CodeTooLarge, maxListed)
	default:
		panic(cause)
	}
}

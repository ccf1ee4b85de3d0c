package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// Database describes an atomic database: a numbered Redis database in which transactions and scripts may
// use several keys.
type Database struct {
	Number int `json:"number"`
	// State is "ready" if clients can use the database. Otherwise it is "creating", "cancelled", "restoring"
	// or "dropping".
	State string `json:"state"`
	// Redeliver is set if popped elements return to their key when the reply does not reach the client.
	Redeliver bool  `json:"redeliver"`
	Keys      int64 `json:"keys"`
	// Held is the number of pops whose replies are not yet known to be delivered.
	Held int `json:"held"`
}

// DatabaseList lists the atomic databases in ascending order.
type DatabaseList struct {
	Databases []Database `json:"databases"`
}

// DatabaseOptions are the options of [Client.CreateAtomicDatabase].
type DatabaseOptions struct {
	// Redeliver switches redelivery on or off. If it is nil, an existing database keeps its setting, and a
	// new one has no redelivery. Redelivery can duplicate the tokens of a list-based semaphore.
	Redeliver *bool
}

// Databases returns the atomic databases in ascending order. A scoped token sees only its own.
func (c *Client) Databases(ctx context.Context) ([]Database, error) {
	var list DatabaseList
	_, err := c.do(ctx, request{
		verb:   "list databases",
		method: http.MethodGet,
		path:   "/-/databases",
		want:   http.StatusOK,
		result: &list,
	})
	return list.Databases, err
}

// CreateAtomicDatabase makes an empty database from 1 to 9999 atomic. If it is atomic already, only the
// options that are set are applied. It requires the admin role.
//
// The error is an [*Error] with the code "conflict" if the database has keys, or if a member is down or runs
// a release without atomic databases.
func (c *Client) CreateAtomicDatabase(ctx context.Context, number int, o DatabaseOptions) (d Database, err error) {
	query := url.Values{"atomic": {"true"}}
	if o.Redeliver != nil {
		query.Set("redeliver", strconv.FormatBool(*o.Redeliver))
	}
	_, err = c.do(ctx, request{
		verb:   "create database " + strconv.Itoa(number),
		method: http.MethodPut,
		path:   "/-/databases/" + strconv.Itoa(number),
		query:  query,
		want:   http.StatusOK,
		result: &d,
	})
	return d, err
}

// DropDatabase deletes an atomic database, which makes its number an ordinary, empty database. It requires
// the admin role. If ctx is cancelled after the drop has started, the members finish it in the background.
//
// The error is an [*Error] with the code "not-found" if the database is not atomic, and with the code
// "conflict" if it has keys and force is not set.
func (c *Client) DropDatabase(ctx context.Context, number int, force bool) error {
	q := request{
		verb:     "drop database " + strconv.Itoa(number),
		method:   http.MethodDelete,
		path:     "/-/databases/" + strconv.Itoa(number),
		want:     http.StatusNoContent,
		onlyOnce: true,
	}
	if force {
		q.query = url.Values{"force": {"1"}}
	}
	_, err := c.do(ctx, q)
	return err
}

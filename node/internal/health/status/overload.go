package status

import (
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
)

// Overloads counts the requests in any protocol that were rejected because of overload. It is safe
// for concurrent use.
type Overloads struct {
	// Log receives a line for each request. It should suppress repeated lines.
	Log   hclog.Logger
	count atomic.Uint64
}

// Record counts and logs a rejected request.
func (o *Overloads) Record() {
	o.count.Add(1)
	o.Log.Warn("rejecting requests because of overload: too many requests, too much data or too many connections")
}

// Count returns the number of rejected requests.
func (o *Overloads) Count() uint64 { return o.count.Load() }

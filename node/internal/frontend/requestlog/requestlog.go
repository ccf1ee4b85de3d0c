package requestlog

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/token"
)

const (
	// SlowRequest is the latency above which a request or a Redis command is logged as slow.
	SlowRequest = time.Second
	// maxSlowLines is the number of lines per second that a LineLimiter allows. Under overload,
	// every request is slow.
	maxSlowLines = 10
)

// AppendTokenName appends the name of a client's token to the fields of a log line, if it has one.
func AppendTokenName(fields []any, g token.Grant) []any {
	if g.Name == "" {
		return fields
	}
	return append(fields, "token", g.Name)
}

// LineLimiter allows ten log lines per second. The zero value is ready to use. It is safe for
// concurrent use.
type LineLimiter struct{ second, written atomic.Int64 }

// Allow reports whether another line may be written now. Concurrent calls at the end of a second
// may be counted in the wrong second.
func (l *LineLimiter) Allow(now time.Time) bool {
	if second := now.Unix(); l.second.Swap(second) != second {
		l.written.Store(0)
	}
	return l.written.Add(1) <= maxSlowLines
}

// LogDeletion logs that a client has deleted all keys, or those with a prefix. log should be the
// event log. grant and address identify the client. where has further fields, such as the database.
func LogDeletion(log hclog.Logger, keys int, all bool, grant token.Grant, address string, where ...any) {
	fields := []any{"keys", keys, "all", all, "role", grant.Role.String(), "address", address}
	log.Info("many keys deleted", AppendTokenName(append(fields, where...), grant)...)
}

package web

import (
	"net/http"
	"strings"
)

// RedisPath is the parent of the paths for Redis commands.
const RedisPath = "/-/redis"

func isRedisPath(path string) bool {
	return path == RedisPath || strings.HasPrefix(path, RedisPath+"/")
}

func isFromUpstashLibrary(r *http.Request) bool {
	return r.Header["Upstash-Sync-Token"] != nil || r.Header["Upstash-Telemetry-Sdk"] != nil
}

// IsRedis reports whether r is meant to run Redis commands, even if its path is wrong.
func IsRedis(r *http.Request) bool { return isRedisPath(Path(r)) || isFromUpstashLibrary(r) }

// DisconnectToRetry aborts a request from one of Upstash's libraries, and then does not return. They retry after a
// disconnect, but never after an error response. The request must have had no effect.
//
// An HTTP proxy would turn the disconnect into an error page, so it gets the response.
func (w *Response) DisconnectToRetry(r *http.Request) {
	if isFromUpstashLibrary(r) && r.Header["X-Forwarded-For"] == nil {
		w.status = http.StatusServiceUnavailable // for the metrics
		panic(http.ErrAbortHandler)
	}
}

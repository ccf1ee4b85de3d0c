package client

import (
	"errors"
	"strings"
	"sync"

	"github.com/protocol7/snakes/replication/version"
)

// MaxSeen is the maximum number of writes that one read can be required to reflect.
const MaxSeen = 100

// session tracks the writes that a client's reads must reflect. It is safe for concurrent use. A
// nil session tracks nothing.
type session struct {
	mu     sync.Mutex        // guards the fields below
	shared string            // ETags from outside the session, separated by commas
	latest map[string]string // by key, the newest ETag that the session wrote or read
}

// Session returns a client with read-your-writes consistency on any node and at any level,
// including [One]. Get never returns a version older than one that the session has written or read,
// nor a value that the session has seen deleted. If a node lacks these writes, it fetches them
// first or the client fails over to the next server. If a [Client.Batch] writes a key and then
// reads it, the read and all later operations are sent after the write has completed.
//
// etags identifies up to MaxSeen-1 writes made by other clients, such as another session. Reads of
// their keys and all listings reflect these writes. Listings reflect the session's own writes only
// if [Span].Seen includes them.
//
// Get returns [ErrPrecondition] once if no member has a required write, either because the only
// node that had it lost its disk or because the write was made in another cluster. A session uses
// about 100 bytes per key. It shares the connections of c and does not modify c.
func (c *Client) Session(etags ...string) *Client {
	s := c.clone()
	s.session = &session{shared: strings.Join(etags, ","), latest: make(map[string]string)}
	return s
}

// seenBy returns the "seen" parameter for a read of key, which lists the writes that it must
// reflect.
func (s *session) seenBy(key string) string {
	if s == nil {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Trim(s.shared+","+s.latest[key], ",")
}

// recordResult records the result of a request for key.
func (s *session) recordResult(key string, isRead bool, etag string, err error) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch latest, found := s.latest[key]; {
	case isRead && errors.Is(err, ErrPrecondition): // the required writes are lost
		s.shared = ""
		delete(s.latest, key)
	case err != nil && !errors.Is(err, ErrNotFound), etag == "":
	case !found || !isOlder(etag, latest): // responses may arrive out of order
		s.latest[key] = etag
	}
}

// isOlder reports whether the version with ETag a is older than the one with ETag b.
func isOlder(a, b string) bool {
	versionA, errA := version.Parse(strings.Trim(a, `"`))
	versionB, errB := version.Parse(strings.Trim(b, `"`))
	return errA == nil && errB == nil && versionA.Compare(versionB) < 0
}

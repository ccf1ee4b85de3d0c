package peer

import (
	"bytes"
	"io"
	"net/http"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

// transfer is the body of a message to or from a peer.
type transfer struct {
	peer   string
	size   int64
	origin uint64 // of the peer if it is a request of that peer, and otherwise 0
}

// track returns a reader of body that reports to transfers if the message is large and slow.
func (t transfer) track(body io.Reader, transfers *replication.Transfers) io.Reader {
	if t.size < replication.LargeMessage {
		return body
	}
	return &progressReader{transfer: t, body: body, transfers: transfers}
}

// trackBody returns a reader of the body of a request that reports its progress.
func (p *Client) trackBody(r *rawRequest) io.Reader {
	return transfer{peer: r.id, size: int64(len(r.body))}.track(bytes.NewReader(r.body), p.Transfers)
}

// trackRequest returns r, or a copy whose body reports its progress.
func (s *Server) trackRequest(r *http.Request, from membership.Hello) *http.Request {
	if r.ContentLength < replication.LargeMessage {
		return r
	}
	tracked := *r
	body := transfer{peer: from.ID, size: r.ContentLength, origin: from.Origin}
	tracked.Body = io.NopCloser(body.track(r.Body, s.Transfers))
	return &tracked
}

type progressReader struct {
	transfer
	body      io.Reader
	transfers *replication.Transfers
	began     time.Time // of the first read
}

// Read implements io.Reader. An outgoing body is read only when the connection has accepted the previous part.
func (r *progressReader) Read(b []byte) (int, error) {
	if r.began.IsZero() {
		r.began = time.Now()
	}
	n, err := r.body.Read(b)
	if n > 0 && time.Since(r.began) >= replication.SlowTransfer {
		r.transfers.NoteProgress(r.peer)
		if r.origin != 0 {
			r.transfers.NoteRequest(r.origin)
		}
	}
	return n, err
}

package script

import (
	"crypto/sha1"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// A request between nodes is one of these bytes, followed by hashes in hexadecimal.
const (
	// requestSource has one hash. The response is 1 followed by the source, or empty.
	requestSource = 's'
	// requestExists has any number of hashes. The response has a 0 or 1 for each.
	requestExists = 'e'
	requestFlush  = 'f'
)

const (
	hashLength = 2 * sha1.Size
	// maxHashes limits the hashes in a request, and maxMisses those that a connection remembers.
	maxHashes = 10_000
	maxMisses = 64
)

// Misses has the hashes that no node had when a connection last asked. That result holds for all
// commands that had arrived by then, so a pipeline with an unknown hash needs only one search. It must
// not apply to later commands, because the client may have loaded the script through another node.
// The zero value is empty.
type Misses struct {
	received uint64
	hashes   []string
}

// Advance empties m if the number of bytes that the connection has received has changed.
func (m *Misses) Advance(received uint64) {
	if received != m.received {
		*m = Misses{received: received}
	}
}

func isHash(text string) bool {
	return len(text) == hashLength && strings.Trim(text, "0123456789abcdef") == ""
}

// findInCluster is like find, but fetches a missing script from a peer.
func (e *Engine) findInCluster(hash string, misses *Misses) (s *script) {
	if s = e.find(hash); s != nil || !isHash(hash) || slices.Contains(misses.hashes, hash) {
		return s
	}
	started := time.Now()
	e.peers.query(append([]byte{requestSource}, hash...), func(response []byte) bool {
		s = e.find(hash) // another client may have fetched it meanwhile
		if s == nil && len(response) > 0 && hashOf(response[1:]) == hash {
			s, _ = newScript(hash, string(response[1:])) // the peer has validated it
		}
		return s != nil
	})
	if s != nil {
		e.storeFetched(s, started)
	} else if len(misses.hashes) < maxMisses {
		misses.hashes = append(misses.hashes, hash)
	}
	return s
}

// storeFetched caches a script that was requested at the given time, unless a flush may still have been
// on its way to the peer. The copy would survive that flush.
func (e *Engine) storeFetched(s *script, requested time.Time) {
	e.flushMu.Lock()
	defer e.flushMu.Unlock()
	if requested.Sub(e.flushedAt) > peerTimeout {
		e.evaluated.put(s.hash, s, len(s.source))
	}
}

// existInCluster reports for each hash whether this node or a peer has the script.
func (e *Engine) existInCluster(hashes [][]byte) []bool {
	exists := make([]bool, len(hashes))
	var missing []int
	for i, text := range hashes {
		hash := strings.ToLower(string(text))
		exists[i] = e.find(hash) != nil
		if !exists[i] && isHash(hash) {
			missing = append(missing, i)
		}
	}
	for batch := range slices.Chunk(missing, maxHashes) {
		request := []byte{requestExists}
		for _, i := range batch {
			request = append(request, strings.ToLower(string(hashes[i]))...)
		}
		e.peers.query(request, func(response []byte) bool {
			for n, i := range batch {
				exists[i] = exists[i] || n < len(response) && response[n] == 1
			}
			return !slices.ContainsFunc(batch, func(i int) bool { return !exists[i] })
		})
	}
	return exists
}

// flushCluster empties the caches of this node and of the peers that it reaches.
func (e *Engine) flushCluster() {
	e.flushLocal()
	e.peers.query([]byte{requestFlush}, func([]byte) bool { return false })
}

func (e *Engine) flushLocal() {
	e.flushMu.Lock()
	defer e.flushMu.Unlock()
	e.flushedAt = time.Now()
	e.loaded.clear()
	e.evaluated.clear()
	e.compiled.clear()
}

// HandlePeer responds to a request of another node. It uses only this node's caches.
func (e *Engine) HandlePeer(request []byte) (response []byte, _ error) {
	if len(request)%hashLength != 1 {
		return nil, errkind.ErrBadMessage
	}
	switch request[0] {
	case requestSource:
		if s := e.find(string(request[1:])); s != nil {
			response = append([]byte{1}, s.source...)
		}
	case requestExists:
		for hash := range slices.Chunk(request[1:], hashLength) {
			exists := byte(0)
			if e.find(string(hash)) != nil {
				exists = 1
			}
			response = append(response, exists)
		}
	case requestFlush:
		e.flushLocal()
	default:
		return nil, errkind.ErrBadMessage
	}
	return response, nil
}

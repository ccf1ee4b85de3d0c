package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/protocol7/snakes/replication/seen"
)

const (
	// historyFormat is the format version, stored in the first byte of an entry.
	historyFormat = 1
	// maxIDBytes limits the length of a node id when an entry is decoded.
	maxIDBytes = 1 << 10
)

// encodeHistory encodes the history of all peers. The encoding starts with historyFormat. Each peer
// follows in order of id, as the length of the id, the id, the generation, the reported set and the
// pulled set. The length and the generation are unsigned varints.
func encodeHistory(peers map[string]*peerHistory) []byte {
	b := []byte{historyFormat}
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		p := peers[id]
		b = append(binary.AppendUvarint(b, uint64(len(id))), id...)
		b = binary.AppendUvarint(b, p.generation)
		b, _ = p.reported.AppendBinary(b) // the error is always nil
		b, _ = p.pulled.AppendBinary(b)
	}
	return b
}

var errBadHistory = errors.New("invalid encoding")

func decodeHistory(b []byte) (map[string]*peerHistory, error) {
	if len(b) == 0 || b[0] != historyFormat {
		return nil, fmt.Errorf("%w: unknown format", errBadHistory)
	}
	peers := make(map[string]*peerHistory)
	for b = b[1:]; len(b) > 0; {
		length, n := binary.Uvarint(b)
		if n <= 0 || length > min(maxIDBytes, uint64(len(b)-n)) {
			return nil, fmt.Errorf("%w: truncated node id", errBadHistory)
		}
		id := string(b[n : n+int(length)])
		b = b[n+int(length):]
		generation, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, fmt.Errorf("%w: truncated generation of %.40q", errBadHistory, id)
		}
		reported, rest, err := seen.Decode(b[n:])
		if err != nil {
			return nil, fmt.Errorf("%w: reported by %.40q: %w", errBadHistory, id, err)
		}
		pulled, rest, err := seen.Decode(rest)
		if err != nil {
			return nil, fmt.Errorf("%w: pulled from %.40q: %w", errBadHistory, id, err)
		}
		peers[id] = &peerHistory{generation: generation, reported: *reported, pulled: *pulled, durable: pulled.Clone()}
		b = rest
	}
	return peers, nil
}

func decodeCollected(b []byte) (*seen.Set, error) {
	if len(b) == 0 || b[0] != historyFormat {
		return nil, fmt.Errorf("%w: unknown format", errBadHistory)
	}
	set, rest, err := seen.Decode(b[1:])
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%w: %d trailing bytes", errBadHistory, len(rest))
	}
	return set, err
}

// load reads and decodes a State entry. It returns none if the entry does not exist.
func load[T any](state State, name string, none T, decode func([]byte) (T, error)) (T, error) {
	data, err := state.LoadState(name)
	if errors.Is(err, fs.ErrNotExist) {
		return none, nil
	}
	value := none
	if err == nil {
		value, err = decode(data)
	}
	if err != nil {
		return none, fmt.Errorf("saved state %q: %w", name, err)
	}
	return value, nil
}

func loadPeers(state State, name string) (map[string]*peerHistory, error) {
	return load(state, name, make(map[string]*peerHistory), decodeHistory)
}

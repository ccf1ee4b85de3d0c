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
	// memoryForm is the first byte of a saved piece.
	memoryForm = 1
	// maxMemoryID limits the length of a node id in what is read back.
	maxMemoryID = 1 << 10
)

// encodeMemory returns the binary form: memoryForm, then for each node, ascending by id, the length
// of the id as an unsigned varint, the id, its life as an unsigned varint, what it reported as seen
// and what was pulled from it.
func encodeMemory(peers map[string]*peerHistory) []byte {
	b := []byte{memoryForm}
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		p := peers[id]
		b = append(binary.AppendUvarint(b, uint64(len(id))), id...)
		b = binary.AppendUvarint(b, p.life)
		b, _ = p.reported.AppendBinary(b) // the error is always nil
		b, _ = p.pulled.AppendBinary(b)
	}
	return b
}

var errBadMemory = errors.New("invalid encoding")

func decodeMemory(b []byte) (map[string]*peerHistory, error) {
	if len(b) == 0 || b[0] != memoryForm {
		return nil, fmt.Errorf("%w: unknown format", errBadMemory)
	}
	peers := make(map[string]*peerHistory)
	for b = b[1:]; len(b) > 0; {
		length, n := binary.Uvarint(b)
		if n <= 0 || length > min(maxMemoryID, uint64(len(b)-n)) {
			return nil, fmt.Errorf("%w: truncated node id", errBadMemory)
		}
		id := string(b[n : n+int(length)])
		b = b[n+int(length):]
		life, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, fmt.Errorf("%w: truncated life of %.40q", errBadMemory, id)
		}
		reported, rest, err := seen.Decode(b[n:])
		if err != nil {
			return nil, fmt.Errorf("%w: reported by %.40q: %w", errBadMemory, id, err)
		}
		pulled, rest, err := seen.Decode(rest)
		if err != nil {
			return nil, fmt.Errorf("%w: pulled from %.40q: %w", errBadMemory, id, err)
		}
		peers[id] = &peerHistory{life: life, reported: *reported, pulled: *pulled, durable: pulled.Clone()}
		b = rest
	}
	return peers, nil
}

func decodeCollected(b []byte) (*seen.Set, error) {
	if len(b) == 0 || b[0] != memoryForm {
		return nil, fmt.Errorf("%w: unknown format", errBadMemory)
	}
	set, rest, err := seen.Decode(b[1:])
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%w: %d trailing bytes", errBadMemory, len(rest))
	}
	return set, err
}

// load returns what decode makes of a piece of State, or none if there is no such piece.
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
	return load(state, name, make(map[string]*peerHistory), decodeMemory)
}

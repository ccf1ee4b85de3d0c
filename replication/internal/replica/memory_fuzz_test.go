package replica

import (
	"bytes"
	"testing"

	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// FuzzDecodeMemory checks that any accepted peer history survives encoding and decoding unchanged.
func FuzzDecodeMemory(f *testing.F) {
	var told, pulled seen.Set
	told.Add(version.Dot{Origin: 1, Counter: 2})
	pulled.Add(version.Dot{Origin: 3, Counter: 1})
	f.Add(encodeHistory(nil))
	f.Add(encodeHistory(map[string]*peerHistory{"b": {generation: 7, reported: told, pulled: pulled}, "a": {}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		peers, err := decodeHistory(b)
		if err != nil {
			return
		}
		written := encodeHistory(peers)
		again, err := decodeHistory(written)
		if err != nil {
			t.Fatalf("written again it is refused: %v", err)
		}
		if got := encodeHistory(again); !bytes.Equal(got, written) {
			t.Errorf("written twice: got %x, want %x", got, written)
		}
	})
}

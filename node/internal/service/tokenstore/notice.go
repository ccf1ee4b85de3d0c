package tokenstore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// driftMargin extends the wait for other nodes' confirmations, because their clocks may run slower.
const driftMargin = 100 * time.Millisecond

// notice carries a committed record to a node.
type notice struct {
	Key     string `json:"key"`
	Version []byte `json:"version,omitempty"` // omitted if the record does not exist
	Value   []byte `json:"value"`
	// Name and Hash describe a revoked or changed token, which the node looks for in its token file.
	Name string     `json:"name,omitempty"`
	Hash token.Hash `json:"sha256,omitzero"`
}

// acknowledgement is the response to a notice.
type acknowledgement struct {
	IsInFile bool `json:"is_in_file"`
}

func newNotice(record replication.Record) notice {
	n := notice{Key: record.Key, Value: record.Value}
	if !record.Version.IsZero() {
		n.Version, _ = record.Version.AppendBinary(nil) // the error is always nil
	}
	return n
}

// HandleNotice applies the record in a message from Config.Send, and returns the response. It does no I/O, so a
// node with a full or failed disk follows changes too.
func (s *Store) HandleNotice(message []byte) ([]byte, error) {
	var n notice
	err := json.Unmarshal(message, &n)
	record := replication.Record{Key: n.Key, Value: n.Value}
	if err == nil && n.Version != nil {
		record.Version, err = version.Decode(n.Version)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: stored tokens: %w", errkind.ErrBadMessage, err)
	}
	if n.Key != s.currentKey() {
		return nil, replication.ErrNotReady
	}
	s.offer(record)
	set := s.cfg.Tokens.Load()
	return json.Marshal(acknowledgement{IsInFile: set != nil && set.HasInFile(n.Name, n.Hash)})
}

// announce returns once every node has applied the record of n, or has no confirmation from before its commit. It
// returns the sorted names of the nodes that have not acknowledged n, and of those whose file has the token.
func (s *Store) announce(n notice) (unconfirmed, inFiles []string) {
	ctx, cancel := context.WithTimeout(context.Background(), Period+driftMargin)
	defer cancel()
	message, _ := json.Marshal(n) // cannot fail: only strings and bytes
	cluster := s.cfg.Cluster()
	var mu sync.Mutex // guards the results
	var sending sync.WaitGroup
	for _, m := range cluster.Members {
		if m.ID != cluster.Self && (!m.Enrolled || m.Vacant) {
			continue
		}
		sending.Go(func() {
			ack, err := s.notify(ctx, m, message)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				unconfirmed = append(unconfirmed, cmp.Or(m.Name, m.ID))
			} else if ack.IsInFile {
				inFiles = append(inFiles, cmp.Or(m.Name, m.ID))
			}
		})
	}
	sending.Wait()
	if unconfirmed != nil {
		<-ctx.Done()
	}
	slices.Sort(unconfirmed)
	slices.Sort(inFiles)
	return unconfirmed, inFiles
}

// notify delivers a notice to one node.
func (s *Store) notify(ctx context.Context, m membership.Member, message []byte) (ack acknowledgement, err error) {
	var response []byte
	if m.ID == s.cfg.Cluster().Self {
		response, err = s.HandleNotice(message)
	} else {
		response, err = s.cfg.Send(ctx, m.ID, message)
	}
	if err == nil {
		err = json.Unmarshal(response, &ack)
	}
	return ack, err
}

package engine

import (
	"bytes"
	"context"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// operation is a kind of forwarded request that this package decodes itself. Such a request starts with a zero, which
// no request for Config.Decode does.
type operation uint64

const (
	opPoll    operation = iota + 1 // see forwardwait.go
	opNothing                      // lets a batch carry only released holds
	opPutBack                      // key, elements, expiry time, stamp of the pop
	opSwap                         // see keyupdate.go
	opGetHead                      // returns the base of the owner's round as a record
	opList                         // see ownerlist.go
)

func appendOperation(b []byte, op operation) []byte { return fields.AppendNumbers(b, 0, uint64(op)) }

// decodeRequest returns the transaction for a request in a batch.
func (e *Engine) decodeRequest(batch ticket, request []byte) (remote Remote, _ error) {
	if len(request) == 0 || request[0] != 0 {
		return e.cfg.Decode(batch.number, request)
	}
	r := fields.NewReader(request[1:])
	switch operation(r.Number()) {
	case opPoll:
		return e.decodePoll(batch, r)
	case opNothing:
		remote = withoutResult(func(*Tx) error { return nil })
		remote.ReadOnly = true
	case opPutBack:
		p := Popped{Key: readKey(r, batch.number), Elements: bytes.Clone(r.Bytes())}
		p.Ends = int64(r.Number())
		p.Stamp = int64(r.Number())
		remote = withoutResult(p.putBack)
	case opSwap:
		remote = decodeSwap(r, batch.number)
	case opGetHead:
		remote.ReadOnly = true
		remote.Run = func(tx *Tx) ([]byte, error) { return appendRecord(nil, tx.base.Record()), nil }
	default:
		r.Fail()
	}
	if !r.IsComplete() {
		return Remote{}, errBadBatch
	}
	return remote, nil
}

// readKey reads a key, which must belong to the given database.
func readKey(r *fields.Reader, number int) string {
	key := string(r.Bytes())
	if dbnumber.Of(key) != number {
		r.Fail()
	}
	return key
}

func withoutResult(run func(*Tx) error) Remote {
	return Remote{Run: func(tx *Tx) ([]byte, error) { return []byte{0}, run(tx) }}
}

// encodedRequest is the Portable of an operation without a result.
type encodedRequest []byte

// CanForward implements Portable.
func (r encodedRequest) CanForward() bool { return len(r) <= MaxPortableBytes }

// AppendRequest implements Portable.
func (r encodedRequest) AppendRequest(b []byte) []byte { return append(b, r...) }

// SetResult implements Portable.
func (encodedRequest) SetResult([]byte) error { return nil }

// Popped describes the elements that a committed transaction has taken without a hold.
type Popped struct {
	// Key, Elements and Ends are as for Tx.Hold.
	Key      string
	Elements []byte
	Ends     int64
	// Stamp is that of the transaction.
	Stamp int64
}

// PutBack returns elements that no client has received to their key, unless the key has been flushed or has expired.
// It logs a failure, because no client is left to report it to.
func (e *Engine) PutBack(ctx context.Context, p Popped) {
	request := fields.Append(fields.Append(appendOperation(nil, opPutBack), p.Key), p.Elements)
	request = fields.AppendNumbers(request, uint64(p.Ends), uint64(p.Stamp))
	t := &Transaction{Run: p.putBack, Portable: encodedRequest(request), IsBlocking: true}
	if err := e.do(ctx, dbnumber.Of(p.Key), t); err != nil {
		e.cfg.Logger.Warn("cannot return the popped elements of a disconnected client", "key", p.Key, "error", err)
	}
}

func (p Popped) putBack(tx *Tx) error {
	if tx.head.Floor >= p.Stamp || !tx.Get(p.Key).Exists && tx.now.IsExpired(p.Ends) {
		return nil
	}
	err := tx.cfg.Redeliver(tx, p.Key, p.Elements, p.Ends)
	tx.NoteRemoval(tx.Growth()) // the pop has freed this space
	return err
}

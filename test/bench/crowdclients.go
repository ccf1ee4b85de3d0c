//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/protocol7/snakes/node/client"
)

// lockRenewal is how often the Go clients of both systems renew a lock with the default TTL.
const lockRenewal = client.DefaultLockTTL / 3

// newCrowd returns n clients that are spread over the servers of s. They connect on first use.
func newCrowd(s *system, n int) ([]crowdClient, error) {
	clients := make([]crowdClient, n)
	for i := range clients {
		server := s.servers[i%len(s.servers)]
		if s.name == "etcd" {
			clients[i] = newEtcdCrowdClient(server)
			continue
		}
		c, err := client.New(client.Config{Servers: []string{server}})
		if err != nil {
			return nil, err
		}
		clients[i] = snakesCrowdClient{c}
	}
	return clients, nil
}

type snakesCrowdClient struct{ *client.Client }

func (c snakesCrowdClient) close() { c.Close() }

func (c snakesCrowdClient) put(ctx context.Context, key string) error {
	_, err := c.Put(ctx, key, client.Value{Data: []byte(crowdValue)}, client.Default)
	return err
}

func (c snakesCrowdClient) set(ctx context.Context, key string) error {
	number, name, _ := strings.Cut(key, "/")
	command := strings.NewReader(fmt.Sprintf(`["SET",%q,%q]`, name, crowdValue))
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.Servers()[0]+"/-/redis/"+number, command)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(response.Body)
	if err == nil && !bytes.Contains(reply, []byte(`"OK"`)) {
		return fmt.Errorf("SET: %s", reply)
	}
	return err
}

func (c snakesCrowdClient) batch(ctx context.Context, keys []string) error {
	value := client.Value{Data: []byte(crowdValue)}
	operations := make([]client.Operation, len(keys))
	for i, key := range keys {
		operations[i] = client.Operation{Method: http.MethodPut, Key: key, Value: value}
	}
	_, err := c.Batch(ctx, operations)
	return err
}

func (c snakesCrowdClient) list(ctx context.Context, prefix string) (keys int, _ error) {
	span := client.Span{Prefix: prefix, Limit: client.MaxPage, Values: true}
	for page, err := range c.Pages(ctx, span, client.Default) {
		if err != nil {
			return 0, err
		}
		keys += len(page.Keys)
	}
	return keys, nil
}

func (c snakesCrowdClient) load(ctx context.Context, prefix string) (keys int, _ error) {
	watch := client.Watch{Prefix: prefix, Values: true, Complete: true, Marker: client.Beginning}
	for e, err := range c.Watch(ctx, watch) {
		if err != nil || e.Type == client.Complete {
			return keys, err
		}
		if e.Value != nil {
			keys++
		}
	}
	return 0, io.EOF
}

func (c snakesCrowdClient) deletePrefix(ctx context.Context, prefix string) (int, error) {
	done, err := c.DeletePrefix(ctx, client.PrefixDeletion{Prefix: prefix})
	return done.Deleted, err
}

func (c snakesCrowdClient) lock(ctx context.Context, name string) (func(context.Context) error, error) {
	l, err := c.Lock(ctx, name, client.LockConfig{})
	if err != nil {
		return nil, err
	}
	return l.Unlock, nil
}

func (c snakesCrowdClient) hold(ctx context.Context, name string, onHeld func()) error {
	l, err := c.Lock(ctx, name, client.LockConfig{})
	if err != nil {
		return err
	}
	onHeld()
	select {
	case <-l.Lost():
		return client.ErrLockLost
	case <-ctx.Done():
		return l.Unlock(ctx) // only stops the renewals
	}
}

func (c snakesCrowdClient) watch(ctx context.Context, key string, onEvent func()) error {
	last := ""
	for e, err := range c.Watch(ctx, client.Watch{Key: key, Values: true}) {
		if err != nil {
			return err
		}
		if e.Type == client.Started || e.ETag != last { // events may be repeated
			last = e.ETag
			onEvent()
		}
	}
	return io.EOF
}

// etcdCrowdClient calls etcd's gRPC services through net/http, because etcdConn supports no streams.
type etcdCrowdClient struct {
	transport *http.Transport
	server    string
	lease     uint64 // of its locks; 0 until the first one
}

// etcdLeaseSeconds is so long that no lease needs a renewal.
const etcdLeaseSeconds = 24 * 60 * 60

func newEtcdCrowdClient(server string) *etcdCrowdClient {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	return &etcdCrowdClient{transport: &http.Transport{Protocols: &protocols}, server: server}
}

func (c *etcdCrowdClient) close() { c.transport.CloseIdleConnections() }

func (c *etcdCrowdClient) put(ctx context.Context, key string) error {
	return c.call(ctx, "etcdserverpb.KV/Put", protoMessage{}.text(1, key).text(2, crowdValue), nil)
}

func (c *etcdCrowdClient) set(ctx context.Context, key string) error { return c.put(ctx, key) }

func (c *etcdCrowdClient) batch(ctx context.Context, keys []string) error {
	var txn protoMessage
	for _, key := range keys {
		put := protoMessage{}.text(1, key).text(2, crowdValue)
		txn = txn.text(2, string(protoMessage{}.text(2, string(put))))
	}
	return c.call(ctx, "etcdserverpb.KV/Txn", txn, nil)
}

// prefixRange returns the first two fields of a request for the keys with a prefix, which must not end in 0xff.
func prefixRange(prefix string) protoMessage {
	end := []byte(prefix)
	end[len(end)-1]++
	return protoMessage{}.text(1, prefix).text(2, string(end))
}

func (c *etcdCrowdClient) list(ctx context.Context, prefix string) (keys int, err error) {
	err = c.call(ctx, "etcdserverpb.KV/Range", prefixRange(prefix), func(m protoMessage) { keys = m.count(4) })
	return keys, err
}

// load omits the revision at which the watch would start, which does not change its cost.
func (c *etcdCrowdClient) load(ctx context.Context, prefix string) (int, error) {
	keys, err := c.list(ctx, prefix)
	if err != nil {
		return 0, err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	if err := c.watch(watching, prefix, stop); watching.Err() == nil {
		return 0, err
	}
	return keys, ctx.Err()
}

func (c *etcdCrowdClient) deletePrefix(ctx context.Context, prefix string) (keys int, err error) {
	err = c.call(ctx, "etcdserverpb.KV/DeleteRange", prefixRange(prefix), func(m protoMessage) { keys = m.count(2) })
	return keys, err
}

func (c *etcdCrowdClient) lock(ctx context.Context, name string) (func(context.Context) error, error) {
	if c.lease == 0 {
		if err := c.grantLease(ctx, etcdLeaseSeconds); err != nil {
			return nil, err
		}
	}
	unlock := func(ctx context.Context) error {
		return c.call(ctx, "v3lockpb.Lock/Unlock", protoMessage{}.text(1, fmt.Sprintf("%s/%x", name, c.lease)), nil)
	}
	return unlock, c.call(ctx, "v3lockpb.Lock/Lock", protoMessage{}.text(1, name).number(2, c.lease), nil)
}

func (c *etcdCrowdClient) grantLease(ctx context.Context, seconds uint64) error {
	c.lease = 1 + rand.Uint64N(1<<62)
	return c.call(ctx, "etcdserverpb.Lease/LeaseGrant", protoMessage{}.number(1, seconds).number(2, c.lease), nil)
}

func (c *etcdCrowdClient) hold(ctx context.Context, name string, onHeld func()) error {
	if err := c.grantLease(ctx, uint64(client.DefaultLockTTL.Seconds())); err != nil {
		return err
	}
	_, err := c.lock(ctx, name)
	onHeld()
	for pause := rand.N(lockRenewal); err == nil && sleepFor(ctx, pause) == nil; pause = lockRenewal {
		err = c.call(ctx, "etcdserverpb.Lease/LeaseKeepAlive", protoMessage{}.number(1, c.lease), nil)
	}
	return err
}

func (c *etcdCrowdClient) watch(ctx context.Context, key string, onEvent func()) error {
	create := protoMessage{}.text(1, string(protoMessage{}.text(1, key)))
	return cmp.Or(c.call(ctx, "etcdserverpb.Watch/Watch", create, func(protoMessage) { onEvent() }), io.EOF)
}

// call sends one message. It calls onMessage, unless that is nil, for each message of the response.
func (c *etcdCrowdClient) call(ctx context.Context, method string, m protoMessage, onMessage func(protoMessage)) error {
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(m))), m...)
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.server+"/"+method, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/grpc")
	response, err := c.transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for err == nil {
		var head [5]byte // a flag and the length
		if _, err = io.ReadFull(response.Body, head[:]); err == nil {
			m = make(protoMessage, binary.BigEndian.Uint32(head[1:]))
			_, err = io.ReadFull(response.Body, m)
		}
		if err == nil && onMessage != nil {
			onMessage(m)
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	if response.Trailer.Get("Grpc-Status") != "0" {
		return fmt.Errorf("%s: %s", method,
			cmp.Or(response.Trailer.Get("Grpc-Message"), response.Header.Get("Grpc-Message"), response.Status))
	}
	return nil
}

// protoMessage is an encoded protobuf message. Its methods append a field.
type protoMessage []byte

func (m protoMessage) text(field protowire.Number, value string) protoMessage {
	return protowire.AppendString(protowire.AppendTag(m, field, protowire.BytesType), value)
}

func (m protoMessage) number(field protowire.Number, value uint64) protoMessage {
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), value)
}

// count returns the value of a numeric field, or 0 if m lacks it.
func (m protoMessage) count(field protowire.Number) int {
	for len(m) > 0 {
		found, _, size := protowire.ConsumeField(m)
		if size < 0 {
			break
		}
		if found == field {
			value, _ := protowire.ConsumeVarint(m[protowire.SizeTag(field):])
			return int(value)
		}
		m = m[size:]
	}
	return 0
}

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
	_, err := c.Put(ctx, key, client.Value{Data: []byte("value")}, client.Default)
	return err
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
	return c.call(ctx, "etcdserverpb.KV/Put", protoMessage{}.text(1, key).text(2, "value"), nil)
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
	create := protoMessage{}.text(1, key)
	return cmp.Or(c.call(ctx, "etcdserverpb.Watch/Watch", protoMessage{}.text(1, string(create)), onEvent), io.EOF)
}

// call sends one message. It calls onMessage, unless that is nil, for each message of the response.
func (c *etcdCrowdClient) call(ctx context.Context, method string, m protoMessage, onMessage func()) error {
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
			_, err = io.CopyN(io.Discard, response.Body, int64(binary.BigEndian.Uint32(head[1:])))
		}
		if err == nil && onMessage != nil {
			onMessage()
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

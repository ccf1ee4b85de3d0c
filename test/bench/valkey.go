//go:build linux

package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/redis"
)

// newValkey returns a system of a primary of Valkey with two replicas and data under dir. Each of
// them syncs every write before it acknowledges it.
func newValkey(binary, dir string) (*system, error) {
	ports, err := freePorts(nodes)
	if err != nil {
		return nil, err
	}
	s := newStore("valkey", ports, newValkeyConn)
	s.onePrimary = true
	s.launch = func(i int) (*process, error) {
		data := filepath.Join(dir, fmt.Sprintf("valkey%d", i))
		if err := os.MkdirAll(data, 0o700); err != nil {
			return nil, err
		}
		line := []string{
			"--port", strconv.Itoa(ports[i]), "--bind", "127.0.0.1", "--dir", data,
			"--appendonly", "yes", "--appendfsync", "always", "--save", "", "--repl-diskless-sync-delay", "0",
		}
		if i > 0 {
			line = append(line, "--replicaof", "127.0.0.1", strconv.Itoa(ports[0]))
		}
		return startProcess(fmt.Sprintf("valkey-server %d", i), data+".log", binary, line...)
	}
	return s, nil
}

// newByRedis returns a system of three nodes of snakes that the load drives by the Redis protocol.
func newByRedis(binary, dir string) (*system, error) {
	s, err := newSnakes("redis", binary, dir, nil)
	if err != nil {
		return nil, err
	}
	store := newStore(s.name, nil, newRedisConn)
	s.format = store.format
	s.dial = store.dial
	return s, nil
}

// valkeyConn is a connection to a server of Valkey, or to a node of snakes.
type valkeyConn struct {
	*redis.Conn
	isSnakes   bool
	isReadOnly bool   // READONLY was sent
	replies    int    // that precede the one to the current request
	isWrite    bool   // the current request is a write
	request    []byte // the current request; the next one reuses its memory
}

// newValkeyConn returns conn as a connection to Valkey.
func newValkeyConn(conn net.Conn) (storeConn, error) {
	return &valkeyConn{Conn: redis.NewConn(conn)}, nil
}

// newRedisConn returns conn as a connection to snakes.
func newRedisConn(conn net.Conn) (storeConn, error) {
	return &valkeyConn{Conn: redis.NewConn(conn), isSnakes: true}, nil
}

// checkReady implements storeConn. The primary must be connected to all replicas, and each replica
// must have finished its initial sync.
func (c *valkeyConn) checkReady(servers int) error {
	info, err := c.Do("INFO", "replication")
	if err != nil {
		return err
	}
	asPrimary := fmt.Sprintf("connected_slaves:%d", servers-1)
	asReplica := "master_link_status:up"
	if !strings.Contains(string(info), asPrimary) && !strings.Contains(string(info), asReplica) {
		return fmt.Errorf("neither %s nor %s", asPrimary, asReplica)
	}
	return nil
}

// waitForSyncs returns when the primary and both replicas have synced the preceding write, or after
// 5 s with the numbers of servers that have (see valkey.io/commands/waitaof). snakes needs no such
// command, because it replies to a write only after the syncs.
var waitForSyncs = redis.AppendCommand(nil, "WAITAOF", "1", "2", "5000")

// sendRequest implements storeConn. It sends waitForSyncs together with a write, so that both take
// one round trip.
func (c *valkeyConn) sendRequest(r storeRequest) error {
	c.request = c.request[:0]
	c.replies = 0
	c.isWrite = r.isWrite
	if c.isSnakes && r.isLocal && !c.isReadOnly {
		c.request = redis.AppendCommand(c.request, "READONLY")
		c.replies = 1
		c.isReadOnly = true
	}
	switch {
	case r.isCount:
		c.request = redis.AppendCommand(c.request, "INCR", r.key)
	case r.isWrite:
		c.request = redis.AppendCommand(c.request, "SET", r.key, string(r.value))
	default:
		c.request = redis.AppendCommand(c.request, "GET", r.key)
	}
	if r.isWrite && !c.isSnakes {
		c.request = append(c.request, waitForSyncs...)
	}
	_, err := c.Write(c.request)
	return err
}

// readResponse implements storeConn.
func (c *valkeyConn) readResponse() (status int, body []byte, err error) {
	for ; c.replies > 0; c.replies-- {
		if status, body, err = c.readStatus(); err != nil || status != http.StatusOK {
			return status, body, errors.Join(err, errReadOnly)
		}
	}
	status, body, err = c.readStatus()
	if err != nil || !c.isWrite || c.isSnakes {
		return status, body, err
	}
	// The reply to waitForSyncs follows even if Valkey rejected the write.
	syncStatus, synced, err := c.readStatus()
	switch {
	case err != nil || status != http.StatusOK:
		return status, body, err
	case syncStatus == http.StatusOK && string(synced) != "1 2 ":
		return http.StatusServiceUnavailable, synced, nil
	}
	return syncStatus, synced, nil
}

// errReadOnly fails a connection that would otherwise measure the wrong kind of read.
var errReadOnly = errors.New("the node rejected READONLY")

// readStatus reads a reply and returns it with the status that it would have in HTTP.
func (c *valkeyConn) readStatus() (status int, body []byte, err error) {
	body, err = c.ReadReply()
	if refusal, isRefused := errors.AsType[redis.ServerError](err); isRefused {
		return http.StatusInternalServerError, []byte(refusal), nil
	}
	if err == nil && body == nil {
		return http.StatusNotFound, nil, nil
	}
	return http.StatusOK, body, err
}

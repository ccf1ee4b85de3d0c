//go:build linux

package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// NATS keeps the bucket "bench" in a stream. The value of a key is the last message of its subject.
const (
	natsStream  = "KV_bench"
	natsSubject = "$KV.bench."
)

// natsBucket is the request with which NATS's own client creates a bucket with three replicas
// (nats.go, jetstream/kv.go: prepareKeyValueConfig).
const natsBucket = `{"name":"` + natsStream + `","subjects":["` + natsSubject + `>"],"num_replicas":3,` +
	`"storage":"file","retention":"limits","discard":"new","max_msgs_per_subject":1,"max_msgs":-1,` +
	`"max_bytes":-1,"max_msg_size":-1,"max_consumers":-1,"duplicate_window":120000000000,` +
	`"allow_rollup_hdrs":true,"deny_delete":true,"allow_direct":true}`

// newNATS returns a system of three servers of NATS with data under dir. All of them have a replica
// of the bucket.
func newNATS(binary, dir string) (*system, error) {
	ports, err := freePorts(2 * nodes)
	if err != nil {
		return nil, err
	}
	s := newStore("nats", ports[:nodes], newNATSConn)
	var routes []string
	for _, port := range ports[nodes:] {
		routes = append(routes, strconv.Quote("nats://"+loopback(port)))
	}
	s.launch = func(i int) (*process, error) {
		data := filepath.Join(dir, fmt.Sprintf("nats%d", i))
		// With "always", servers sync a write before they acknowledge it. By default, they sync
		// every two minutes.
		config := fmt.Sprintf("server_name: n%d\nlisten: %q\njetstream { store_dir: %q, sync_interval: always }\n"+
			"cluster { name: bench, listen: %q, routes: [%s] }\n",
			i, loopback(ports[i]), data, loopback(ports[nodes+i]), strings.Join(routes, ", "))
		if err := os.WriteFile(data+".conf", []byte(config), 0o600); err != nil {
			return nil, err
		}
		return startProcess(fmt.Sprintf("nats-server %d", i), data+".log", binary, "--config", data+".conf")
	}
	return s, nil
}

// natsConn is a connection to a server of NATS. It speaks the text protocol of clients
// (docs.nats.io, "Client protocol").
type natsConn struct {
	net.Conn
	reader  *bufio.Reader
	inbox   string // the subject of responses to this connection
	request []byte // the current request; the next one reuses its memory
	message []byte // the current response; likewise
}

// newNATSConn sends the NATS handshake on conn.
func newNATSConn(conn net.Conn) (storeConn, error) {
	c := &natsConn{Conn: conn, reader: bufio.NewReaderSize(conn, 32<<10), inbox: "_INBOX." + rand.Text()}
	const options = `{"verbose":false,"headers":true,"no_responders":true,"protocol":1}`
	_, err := fmt.Fprintf(conn, "CONNECT %s\r\nSUB %s 1\r\n", options, c.inbox)
	return c, err
}

// checkReady implements storeConn. It creates the bucket, which changes nothing if there is one.
func (c *natsConn) checkReady(int) error {
	// A server that has no leader yet does not respond at all.
	err := c.SetDeadline(time.Now().Add(time.Second))
	if err := errors.Join(err, c.publish("$JS.API.STREAM.CREATE."+natsStream, []byte(natsBucket))); err != nil {
		return err
	}
	status, response, err := c.readResponse()
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("create a bucket: %d: %s", status, response)
	}
	return err
}

// sendRequest implements storeConn. A majority acknowledges each write. Any replica serves a local
// read. The leader serves other reads from its own state, which is the strongest read in NATS.
func (c *natsConn) sendRequest(r storeRequest) error {
	if r.isWrite {
		return c.publish(natsSubject+r.key, r.value)
	}
	call := "$JS.API.STREAM.MSG.GET."
	if r.isLocal {
		call = "$JS.API.DIRECT.GET."
	}
	return c.publish(call+natsStream, fmt.Appendf(nil, `{"last_by_subj":%q}`, natsSubject+r.key))
}

// publish sends a message with body to subject. Its response comes to the inbox.
func (c *natsConn) publish(subject string, body []byte) error {
	c.request = fmt.Appendf(c.request[:0], "PUB %s %s %d\r\n", subject, c.inbox, len(body))
	c.request = append(append(c.request, body...), "\r\n"...)
	_, err := c.Write(c.request)
	return err
}

// readResponse implements storeConn.
func (c *natsConn) readResponse() (status int, body []byte, err error) {
	for {
		line, err := c.reader.ReadSlice('\n')
		if err != nil {
			return 0, nil, err
		}
		fields := strings.Fields(string(line))
		switch {
		case len(fields) == 0:
			return 0, nil, errNATS
		case fields[0] == "-ERR":
			return 0, nil, fmt.Errorf("NATS: %s", line)
		case fields[0] == "PING":
			if _, err := io.WriteString(c, "PONG\r\n"); err != nil {
				return 0, nil, err
			}
		case fields[0] == "MSG": // subject, subscription, bytes
			body, err := c.readMessage(fields[len(fields)-1])
			return natsStatus(body, []byte(`"error":{"code":`)), body, err
		case fields[0] == "HMSG": // subject, subscription, bytes of headers, bytes of all
			body, err := c.readMessage(fields[len(fields)-1])
			headers, _ := strconv.Atoi(fields[len(fields)-2])
			if err != nil || headers < 1 || headers > len(body) {
				return 0, nil, errors.Join(err, errNATS)
			}
			return natsStatus(body[:headers], []byte("NATS/1.0 ")), body[headers:], nil
		}
		// INFO, PONG and +OK need no reaction.
	}
}

var errNATS = errors.New("invalid response from NATS")

// readMessage reads a message of length bytes and the end of its line.
func (c *natsConn) readMessage(length string) ([]byte, error) {
	n, err := strconv.Atoi(length)
	if err != nil || n < 0 {
		return nil, errNATS
	}
	c.message = slices.Grow(c.message[:0], n+2)[:n+2]
	_, err = io.ReadFull(c.reader, c.message)
	return c.message[:n], err
}

// natsStatus returns the three-digit status that follows before in text. Only errors have one, so
// without it the status is 200.
func natsStatus(text, before []byte) int {
	if _, after, found := bytes.Cut(text, before); found && len(after) >= 3 {
		if status, err := strconv.Atoi(string(after[:3])); err == nil {
			return status
		}
	}
	return http.StatusOK
}

//go:build linux

package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/encoding/protowire"
)

// newEtcd returns a system of three members of etcd with data under dir.
func newEtcd(binary, dir string) (*system, error) {
	ports, err := freePorts(2 * nodes)
	if err != nil {
		return nil, err
	}
	s := newStore("etcd", ports[:nodes], newEtcdConn)
	s.launch = etcdLauncher(binary, dir, s.servers, loopbackURLs(ports[nodes:]))
	return s, nil
}

// etcdLauncher returns system.launch for members with these client and peer URLs.
func etcdLauncher(binary, dir string, servers, peers []string) func(i int) (*process, error) {
	var cluster []string
	for i, peer := range peers {
		cluster = append(cluster, fmt.Sprintf("e%d=%s", i, peer))
	}
	return func(i int) (*process, error) {
		data := filepath.Join(dir, fmt.Sprintf("etcd%d", i))
		return startProcess(fmt.Sprintf("etcd member %d", i), data+".log", binary,
			"--name", fmt.Sprintf("e%d", i), "--data-dir", data,
			"--listen-client-urls", servers[i], "--advertise-client-urls", servers[i],
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
			"--initial-cluster", strings.Join(cluster, ","), "--initial-cluster-state", "new",
			"--logger", "zap", "--log-level", "error",
		)
	}
}

// HTTP/2 frame types and flags (RFC 9113 section 6).
const (
	frameData     = 0
	frameHeaders  = 1
	frameReset    = 3
	frameSettings = 4
	framePing     = 6
	frameGoAway   = 7
	frameWindow   = 8

	flagEndStream  = 1
	flagAck        = 1
	flagEndHeaders = 4
	flagPadded     = 8

	frameHead         = 9         // bytes before the body of a frame
	maxData           = 16 << 10  // bytes of a body, unless SETTINGS allow more
	defaultWindow     = 1<<16 - 1 // bytes on a stream or connection, unless SETTINGS say otherwise
	initialWindowSize = 4         // identifies the window of streams in SETTINGS
	ownWindow         = 1 << 30   // bytes that etcd may send on a stream
)

// etcdConn is a connection to an etcd member. It implements just enough of gRPC over HTTP/2 for
// sequential calls (grpc.io, "gRPC over HTTP2"). etcd's own client needs two dozen modules and
// several times the CPU time.
type etcdConn struct {
	net.Conn
	reader   *bufio.Reader
	headers  *hpack.Decoder
	fields   map[string]string // the headers and trailers of the current response
	stream   uint32            // of the current call
	out      []byte            // frames to be written
	response []byte            // the message that was received; the next one reuses its memory
	isRead   bool              // the current call is a read
	done     bool              // the current stream has ended

	// The send windows, in bytes, of the connection, the current stream and a new stream.
	window, streamWindow, newWindow int
	received                        int // bytes since this side last enlarged etcd's window
}

// newEtcdConn sends the HTTP/2 preface on conn.
func newEtcdConn(conn net.Conn) (storeConn, error) {
	c := &etcdConn{
		Conn: conn, reader: bufio.NewReaderSize(conn, 32<<10), fields: make(map[string]string),
		window: defaultWindow, newWindow: defaultWindow,
	}
	c.headers = hpack.NewDecoder(4096, func(f hpack.HeaderField) { c.fields[f.Name] = f.Value })
	settings := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(nil, initialWindowSize), ownWindow)
	c.out = append(c.out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"...)
	c.appendFrame(frameSettings, 0, 0, settings)
	c.appendFrame(frameWindow, 0, 0, binary.BigEndian.AppendUint32(nil, ownWindow))
	return c, c.flush()
}

// checkReady implements storeConn. A linearizable read succeeds once the cluster has a leader.
func (c *etcdConn) checkReady(int) error {
	if err := c.sendRequest(storeRequest{key: "ready"}); err != nil {
		return err
	}
	status, response, err := c.readResponse()
	if err == nil && status != http.StatusNotFound {
		err = fmt.Errorf("status %d: %s", status, response)
	}
	return err
}

// sendRequest implements storeConn. It sends a PutRequest or a RangeRequest of etcdserverpb. A
// local read is serializable, so the member serves it from its own state. Other reads are
// linearizable.
func (c *etcdConn) sendRequest(r storeRequest) error {
	c.isRead = !r.isWrite
	call := "Put"
	message := make([]byte, 5, 32+len(r.key)+len(r.value)) // gRPC has five bytes before a message
	message = protowire.AppendString(protowire.AppendTag(message, 1, protowire.BytesType), r.key)
	if r.isWrite {
		message = protowire.AppendBytes(protowire.AppendTag(message, 2, protowire.BytesType), r.value)
	} else {
		call = "Range"
		if r.isLocal {
			message = protowire.AppendVarint(protowire.AppendTag(message, 7, protowire.VarintType), 1)
		}
	}
	return c.sendCall(call, message)
}

// sendCall starts a call of the KV service. The first five bytes of message are for its length.
func (c *etcdConn) sendCall(call string, message []byte) error {
	binary.BigEndian.PutUint32(message[1:], uint32(len(message)-5))

	c.stream += 2
	if c.stream == 2 {
		c.stream = 1 // streams of clients have odd numbers
	}
	c.streamWindow = c.newWindow
	c.done = false
	c.response = c.response[:0]
	clear(c.fields)
	c.appendFrame(frameHeaders, flagEndHeaders, c.stream, c.encodeHeaders("/etcdserverpb.KV/"+call))
	return c.sendData(message)
}

// encodeHeaders returns the headers of a call. They are the same bytes each time, because none of
// them enters the dynamic table of etcd's decoder.
func (c *etcdConn) encodeHeaders(path string) []byte {
	var b bytes.Buffer
	e := hpack.NewEncoder(&b)
	for _, f := range [][2]string{
		{":method", "POST"},
		{":scheme", "http"},
		{":path", path},
		{":authority", c.RemoteAddr().String()},
		{"content-type", "application/grpc"},
		{"te", "trailers"},
	} {
		// A Buffer returns no error.
		_ = e.WriteField(hpack.HeaderField{Name: f[0], Value: f[1], Sensitive: true})
	}
	return b.Bytes()
}

// sendData sends a message. When etcd's windows are full, it waits until etcd enlarges them.
func (c *etcdConn) sendData(message []byte) error {
	for len(message) > 0 {
		n := min(len(message), maxData, c.window, c.streamWindow)
		if n <= 0 {
			if err := errors.Join(c.flush(), c.readFrame()); err != nil {
				return err
			}
			if c.done { // etcd has rejected the call
				return nil
			}
			continue
		}
		var flags uint8
		if n == len(message) {
			flags = flagEndStream
		}
		c.appendFrame(frameData, flags, c.stream, message[:n])
		message = message[n:]
		c.window -= n
		c.streamWindow -= n
	}
	return c.flush()
}

// readResponse implements storeConn.
func (c *etcdConn) readResponse() (status int, body []byte, err error) {
	for !c.done {
		if err := c.readFrame(); err != nil {
			return 0, nil, err
		}
	}
	if code := c.fields["grpc-status"]; code != "0" {
		message := fmt.Appendf(nil, "gRPC status %s: %s", code, c.fields["grpc-message"])
		return http.StatusServiceUnavailable, message, nil
	}
	if len(c.response) < 5 {
		return 0, nil, errGRPC
	}
	if c.isRead && !hasKeyValue(c.response[5:]) {
		return http.StatusNotFound, nil, nil
	}
	return http.StatusOK, c.response[5:], nil
}

// hasKeyValue reports whether a RangeResponse has a key and its value, which are in field 2.
func hasKeyValue(message []byte) bool {
	for len(message) > 0 {
		field, _, n := protowire.ConsumeField(message)
		if field == 2 || n < 0 {
			return n > 0
		}
		message = message[n:]
	}
	return false
}

var errGRPC = errors.New("invalid response from etcd")

// readFrame reads and handles one frame. Frames of earlier calls have no effect.
func (c *etcdConn) readFrame() error {
	var head [frameHead]byte
	if _, err := io.ReadFull(c.reader, head[:]); err != nil {
		return err
	}
	length := int(binary.BigEndian.Uint32(head[:]) >> 8)
	kind := head[3]
	flags := head[4]
	stream := binary.BigEndian.Uint32(head[5:])
	if length > maxData { // etcd may not send that much, because this side has not allowed it
		return errGRPC
	}
	if kind == frameData {
		return c.readData(length, flags, stream)
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(c.reader, body); err != nil {
		return err
	}
	switch kind {
	case frameHeaders:
		if flags&flagEndHeaders == 0 || flags&flagPadded != 0 {
			return errGRPC // etcd's headers are short
		}
		if _, err := c.headers.Write(body); err != nil {
			return err
		}
		c.done = c.done || stream == c.stream && flags&flagEndStream != 0
	case frameReset, frameGoAway:
		if kind == frameReset && stream != c.stream {
			return nil // etcd responded to an earlier call before it received the whole request
		}
		return fmt.Errorf("etcd closed the stream or the connection: frame %d, %x", kind, body)
	case framePing:
		if flags&flagAck == 0 {
			c.appendFrame(framePing, flagAck, 0, body)
			return c.flush()
		}
	case frameSettings:
		return c.applySettings(flags, body)
	case frameWindow:
		if length != 4 {
			return errGRPC
		}
		more := int(binary.BigEndian.Uint32(body))
		if stream == 0 {
			c.window += more
		} else if stream == c.stream {
			c.streamWindow += more
		}
	}
	return nil
}

// readData reads the rest of a DATA frame.
func (c *etcdConn) readData(length int, flags uint8, stream uint32) error {
	if stream != c.stream || flags&flagPadded != 0 {
		return errGRPC
	}
	before := len(c.response)
	c.response = slices.Grow(c.response, length)[:before+length]
	if _, err := io.ReadFull(c.reader, c.response[before:]); err != nil {
		return err
	}
	c.done = c.done || flags&flagEndStream != 0
	c.received += length
	if c.received < ownWindow/2 {
		return nil
	}
	c.appendFrame(frameWindow, 0, 0, binary.BigEndian.AppendUint32(nil, uint32(c.received)))
	c.received = 0
	return c.flush()
}

// applySettings handles a SETTINGS frame of etcd and acknowledges it.
func (c *etcdConn) applySettings(flags uint8, body []byte) error {
	if flags&flagAck != 0 {
		return nil
	}
	for ; len(body) >= 6; body = body[6:] {
		if binary.BigEndian.Uint16(body) == initialWindowSize {
			size := int(binary.BigEndian.Uint32(body[2:]))
			c.streamWindow += size - c.newWindow
			c.newWindow = size
		}
	}
	c.appendFrame(frameSettings, flagAck, 0, nil)
	return c.flush()
}

// appendFrame appends a frame to c.out, which flush sends.
func (c *etcdConn) appendFrame(kind, flags uint8, stream uint32, body []byte) {
	c.out = binary.BigEndian.AppendUint32(c.out, uint32(len(body))<<8|uint32(kind))
	c.out = binary.BigEndian.AppendUint32(append(c.out, flags), stream)
	c.out = append(c.out, body...)
}

func (c *etcdConn) flush() error {
	_, err := c.Write(c.out)
	c.out = c.out[:0]
	return err
}

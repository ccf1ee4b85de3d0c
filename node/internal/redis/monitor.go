package redis

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/slowlog"
	"github.com/protocol7/snakes/node/token"
)

const (
	// maxMonitorBacklog is how many bytes may wait for one reader.
	maxMonitorBacklog = 4 << 20
	// maxMonitorLine is the length at which a line is truncated, so that large values do not fill the backlog.
	maxMonitorLine = 16 << 10
)

// monitor is the backlog of a connection that has sent MONITOR.
type monitor struct {
	session *session
	grant   token.Grant
	memory  backpressure.Share // holds the backlog until it has been sent

	mu       sync.Mutex // guards the fields below
	backlog  []byte     // encoded replies
	isClosed bool
}

// add queues a line without blocking. It disconnects a reader that has fallen behind, because the reader would
// not notice missing lines.
func (m *monitor) add(line []byte) {
	m.mu.Lock()
	if m.isClosed {
		m.mu.Unlock()
		return
	}
	fits := len(m.backlog)+len(line) <= maxMonitorBacklog && m.memory.TryAcquire(int64(len(line)))
	if fits {
		m.backlog = append(m.backlog, line...)
	}
	m.isClosed = !fits
	m.mu.Unlock()
	if fits {
		m.session.conn.WakeFeed()
		return
	}
	m.session.server.config.Log.Warn("disconnected a MONITOR client that has fallen behind",
		"client", m.session.published.Load().Addr)
	go m.session.conn.Abort() // ends with the reader's current batch
}

// take removes the backlog and passes it to use, unless it is empty.
func (m *monitor) take(isLast bool, use func(lines []byte)) {
	m.mu.Lock()
	lines := m.backlog
	m.backlog = nil
	m.isClosed = m.isClosed || isLast
	m.mu.Unlock()
	if len(lines) > 0 {
		defer m.memory.Release(int64(len(lines)))
		use(lines)
	}
}

// Monitor implements command.Activity.
func (a activity) Monitor() {
	s := a.session
	if s.monitor.Load() == nil {
		m := &monitor{session: s, grant: s.client.Grant, memory: s.view.readAhead.Share}
		s.monitor.Store(m)
		s.server.monitors.add(m)
	}
}

// stopMonitor ends MONITOR and discards the backlog.
func (s *session) stopMonitor() {
	if m := s.monitor.Swap(nil); m != nil {
		s.server.monitors.remove(m)
		m.take(true, func([]byte) {})
	}
}

// checkMonitor closes a monitoring connection whose new grant has another scope or cannot read keys.
func (s *session) checkMonitor(grant token.Grant) {
	if m := s.monitor.Load(); m != nil && (grant.Role < token.Read || grant.Prefix != m.grant.Prefix) {
		s.stopMonitor()
		s.conn.CloseAfterReplies()
	}
}

// feed implements transport.Conn.Feed.
func (s *session) feed() {
	s.subscriptions.feed()
	if m := s.monitor.Load(); m != nil {
		m.take(false, func(lines []byte) { _ = s.conn.WriteShared(lines) }) // an error closes the connection
	}
}

// showToMonitors sends a command of this connection to the monitors whose scope covers that of the connection.
func (s *session) showToMonitors(cmd *command.Command, args [][]byte) {
	list := s.server.monitors.list()
	if len(list) == 0 || cmd.Has(command.Monitors) {
		return
	}
	var line []byte
	for _, m := range list {
		if !m.grant.Covers(s.client.Grant) {
			continue
		}
		if line == nil {
			line = monitorLine(time.Now(), &s.client, withoutSecrets(cmd, args))
		}
		m.add(line)
	}
}

// withoutSecrets redacts the arguments of a command if they may contain a token.
func withoutSecrets(cmd *command.Command, args [][]byte) [][]byte {
	if cmd.HasSecret != nil && cmd.HasSecret(args) {
		return slowlog.Redact(args)
	}
	return args
}

// monitorLine returns a status reply such as:
//
//	+1339518083.107412 [0 127.0.0.1:60866] "keys" "*"
func monitorLine(now time.Time, client *command.Client, args [][]byte) []byte {
	line := fmt.Appendf(nil, "+%d.%06d [%d %s]", now.Unix(), now.Nanosecond()/1000, client.Database, client.Addr)
	for i, arg := range args {
		if len(line) >= maxMonitorLine {
			line = fmt.Appendf(line, ` "... (%d more arguments)"`, len(args)-i)
			break
		}
		line = append(line, ` "`...)
		for j, c := range arg {
			if len(line) >= maxMonitorLine {
				line = fmt.Appendf(line, "... (%d more bytes)", len(arg)-j)
				break
			}
			line = appendEscaped(line, c)
		}
		line = append(line, '"')
	}
	return append(line, "\r\n"...)
}

// appendEscaped appends a byte of a quoted string in the notation that redis-cli accepts.
func appendEscaped(line []byte, c byte) []byte {
	const special, letters, digits = "\\\"\n\r\t\a\b", `\"nrtab`, "0123456789abcdef"
	if i := strings.IndexByte(special, c); i >= 0 {
		return append(line, '\\', letters[i])
	}
	if c < ' ' || c > '~' {
		return append(line, '\\', 'x', digits[c>>4], digits[c&15])
	}
	return append(line, c)
}

package redis

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/glob"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// fewMessageBytes limits the messages that the feeder copies for a subscriber at a time.
const fewMessageBytes = 16 << 10

// kindPrefixes holds the prefix of the words "subscribe", "unsubscribe" and "message" in replies.
var kindPrefixes = [...]string{pubsub.Channel: "", pubsub.Shard: "s", pubsub.Pattern: "p"}

// errHangUp means that the connection closes without a reply, so that the client reconnects.
var errHangUp = errors.New("this node cannot serve the subscription now")

// CompilePattern returns a function that reports whether a channel matches a Redis glob pattern. It
// implements pubsub.Config.Compile.
func CompilePattern(pattern string) pubsub.MatchFunc {
	compiled := glob.Compile([]byte(pattern), pubsub.MaxChannel)
	return func(channel string, budget *int64) bool { return compiled.MatchWithin([]byte(channel), budget) }
}

// subscriptions holds the channels and patterns of a session, and implements command.PubSub.
//
// A subscription has up to two sources. Published messages come from the hub, and Sentinel events
// from the masterWatcher.
type subscriptions struct {
	session *session
	// messages is nil while the connection has no subscription at the hub.
	messages *pubsub.Subscriber
	// counts holds the number of subscriptions of each kind, and hasMessages whether messages is set.
	// Any goroutine may read them.
	counts      [len(kindPrefixes)]atomic.Int64
	hasMessages atomic.Bool
	// isOnlyInvalidations is set if invalidateChannel is the only subscription at the hub.
	isOnlyInvalidations atomic.Bool
}

func (s *subscriptions) count(kind pubsub.Kind) int { return int(s.counts[kind].Load()) }

// IsSubscribed implements command.PubSub.
func (s *subscriptions) IsSubscribed() bool {
	return s.messages != nil || s.session.sentinel.subscriber != nil
}

// isOnlySentinel reports whether the connection has subscriptions, and all of them are for Sentinel
// events. Any goroutine may call it.
func (s *subscriptions) isOnlySentinel() bool {
	return !s.hasMessages.Load() && s.count(pubsub.Channel)+s.count(pubsub.Pattern) > 0
}

// Count implements command.PubSub.
func (s *subscriptions) Count(kind pubsub.Kind, channels [][]byte) ([]int, error) {
	if err := s.session.confirmToken(); err != nil {
		return nil, err
	}
	return s.session.server.config.PubSub.Count(s.session.client.Grant.Prefix, kind, channels)
}

// List implements command.PubSub.
func (s *subscriptions) List(kind pubsub.Kind, pattern []byte) ([]string, error) {
	if err := s.session.confirmToken(); err != nil {
		return nil, err
	}
	return s.session.server.config.PubSub.List(s.session.client.Grant.Prefix, kind, pattern)
}

// sourcesOf reports whether a subscription receives Sentinel events and published messages.
func (s *subscriptions) sourcesOf(sub subscription) (events, messages bool) {
	client := &s.session.client
	matches := func(channel string) bool {
		return sub.kind == pubsub.Pattern && glob.Match([]byte(sub.name), []byte(channel))
	}
	matchesEvent := matches(command.ChannelDown) || matches(command.ChannelSwitch)
	hasSign := strings.HasPrefix(sub.name, "+") || strings.HasPrefix(sub.name, "-")
	// node-redis uses the pattern [-+]sdown.
	namesEvent := hasSign || strings.Contains(sub.name, "sdown") || strings.Contains(sub.name, "switch-master")
	isSentinel := client.Grant.Role == token.Monitor || client.Purpose == command.ForSentinel
	switch {
	case sub.kind == pubsub.Shard:
		return false, true
	case pubsub.IsSentinelEvent(sub.name), isSentinel && (matchesEvent || hasSign):
		return true, false
	case !matchesEvent, client.Purpose == command.ForData:
		return false, true
	case sub.name == "*":
		return s.session.sentinel.sourcesOfStar()
	}
	return namesEvent || s.session.sentinel.IsOnlySentinel(), true
}

// Subscribe implements command.PubSub. If it fails for one name, it skips the rest.
func (s *subscriptions) Subscribe(kind pubsub.Kind, names [][]byte) resp.Reply {
	for _, name := range names {
		if err := pubsub.CheckName(kind, string(name)); err != nil {
			return errreply.ForRead(err)
		}
	}
	return s.confirmEach("subscribe", kind, names, s.add)
}

func (s *subscriptions) add(sub subscription) error {
	events, messages := s.sourcesOf(sub)
	if messages {
		if err := s.addMessages(sub); err != nil {
			return err
		}
	}
	if !events {
		return nil
	}
	err := s.session.sentinel.add(sub)
	if err != nil && messages {
		s.messages.Unsubscribe(sub.kind, sub.name)
	}
	return err
}

// addMessages subscribes at the hub.
func (s *subscriptions) addMessages(sub subscription) (err error) {
	session := s.session
	if err := session.authorize(token.Read); err != nil {
		return err
	}
	if session.isLate {
		err = replication.ErrClosed
	} else {
		err = session.confirmToken()
	}
	if err == nil && s.messages == nil {
		s.messages, err = session.server.config.PubSub.NewSubscriber(session.client.Grant.Prefix, s.notify)
	}
	if err == nil {
		err = s.messages.Subscribe(sub.kind, sub.name)
	}
	if _, isClosed := errors.AsType[pubsub.Reason](err); isClosed || err != nil && errkind.IsRetryable(err, false) {
		// After an error reply to its automatic resubscription, ioredis 5 exits, and ioredis 6 drops the subscriptions.
		session.server.config.Log.Debug("closing a new subscriber", "client", session.client.Addr, "error", err)
		time.Sleep(hangUpDelay) // some libraries reconnect without a pause
		session.conn.CloseAfterReplies()
		return errHangUp
	}
	return err
}

// notify is called by the hub, see pubsub.Hub.NewSubscriber.
func (s *subscriptions) notify(closed error) {
	switch {
	case closed == nil:
		s.session.server.feeder.Feed(s.session.conn)
	case closed == pubsub.Slow:
		s.session.abort()
	case !s.survives(closed):
		s.session.conn.WakeFeed()
		s.session.drain()
	}
}

// survives reports whether the connection stays open after the hub has closed its subscriber for a reason. A target
// that waits only for invalidations gets a flush instead, because some clients do not enable tracking again after a
// disconnect. Any goroutine may call it.
func (s *subscriptions) survives(reason error) bool {
	_, isReason := errors.AsType[pubsub.Reason](reason)
	return isReason && reason != pubsub.Slow && s.isOnlyInvalidations.Load() && len(s.session.trackers.list()) > 0
}

// Unsubscribe implements command.PubSub.
func (s *subscriptions) Unsubscribe(kind pubsub.Kind, names [][]byte) resp.Reply {
	if len(names) == 0 {
		for _, name := range s.names(kind) {
			names = append(names, []byte(name))
		}
	}
	if len(names) == 0 {
		return s.confirmation("unsubscribe", kind, resp.Reply{Kind: resp.Null})
	}
	return s.confirmEach("unsubscribe", kind, names, func(sub subscription) error {
		s.remove(sub)
		return nil
	})
}

// names returns the names of the subscriptions of a kind.
func (s *subscriptions) names(kind pubsub.Kind) (names []string) {
	if s.messages != nil {
		names = s.messages.Names(kind)
	}
	for _, sub := range s.session.sentinel.subscriber.list() {
		if sub.kind == kind && !slices.Contains(names, sub.name) {
			names = append(names, sub.name)
		}
	}
	return names
}

// remove cancels a subscription, and queues its remaining messages. A RESP2 client would mistake a
// later message for a reply.
func (s *subscriptions) remove(sub subscription) {
	if s.messages != nil {
		s.messages.Unsubscribe(sub.kind, sub.name)
	}
	s.session.sentinel.remove(sub)
	s.session.conn.FlushPushes()
}

// confirmEach calls change for each name. It sends all replies but the last, which it returns. The
// command is a barrier, so no earlier reply is pending.
func (s *subscriptions) confirmEach(
	verb string, kind pubsub.Kind, names [][]byte, change func(subscription) error,
) (reply resp.Reply) {
	for i, name := range names {
		if i > 0 {
			s.session.conn.Reply(reply)
			if s.session.conn.Overflow() != nil {
				return resp.Reply{}
			}
		}
		err := change(subscription{kind, string(name)})
		s.recount()
		switch {
		case err == errHangUp:
			return resp.Reply{}
		case err != nil:
			return errreply.ForRead(err)
		}
		reply = s.confirmation(verb, kind, resp.Value(name))
	}
	return reply
}

// confirmation returns the reply for one name. As in Redis, shard channels are counted separately.
func (s *subscriptions) confirmation(verb string, kind pubsub.Kind, name resp.Reply) resp.Reply {
	count := s.count(pubsub.Channel) + s.count(pubsub.Pattern)
	if kind == pubsub.Shard {
		count = s.count(pubsub.Shard)
	}
	return push(bulk(kindPrefixes[kind]+verb), name, resp.Number(int64(count)))
}

// recount updates the counts, and closes s.messages if it has no subscriptions.
func (s *subscriptions) recount() {
	var counts [len(kindPrefixes)]int
	if s.messages != nil {
		if counts = s.messages.Counts(); counts == [len(counts)]int{} {
			s.feed() // it closes the connection if the hub has removed the subscriptions
			s.closeMessages()
		}
	}
	isOneChannel := counts == [len(counts)]int{pubsub.Channel: 1}
	s.isOnlyInvalidations.Store(isOneChannel && s.messages.Has(pubsub.Channel, invalidateChannel))
	for _, sub := range s.session.sentinel.subscriber.list() {
		if s.messages == nil || !s.messages.Has(sub.kind, sub.name) {
			counts[sub.kind]++
		}
	}
	for kind, count := range counts {
		s.counts[kind].Store(int64(count))
	}
	s.hasMessages.Store(s.messages != nil)
}

func (s *subscriptions) closeMessages() {
	if s.messages != nil {
		s.messages.Close()
		s.messages = nil
	}
}

// reset cancels all subscriptions.
func (s *subscriptions) reset() {
	for _, sub := range s.session.sentinel.subscriber.list() {
		s.session.sentinel.remove(sub)
	}
	s.session.conn.FlushPushes()
	s.closeMessages()
	s.recount()
}

// checkGrant closes the connection if grant does not allow its subscriptions.
func (s *subscriptions) checkGrant(grant token.Grant) {
	if s.messages != nil && (grant.Role < token.Read || grant.Prefix != s.messages.Scope()) {
		s.closeMessages()
		s.session.conn.CloseAfterReplies()
	}
	if s.IsSubscribed() && grant.Role == token.None { // to Sentinel events
		s.session.conn.CloseAfterReplies()
	}
}

// feed queues the waiting messages. If the hub has closed the subscriber, it closes the connection,
// which is how the client learns that it may have missed a message. It implements transport.Conn.Feed.
func (s *subscriptions) feed() {
	for _, t := range s.session.trackers.list() {
		t.feed()
	}
	if s.messages == nil {
		return
	}
	if err := s.messages.Receive(s.send); err != nil && !s.survives(err) {
		s.messages.Close()
		s.session.conn.CloseAfterReplies()
	}
}

// feedFew implements transport.Conn.FeedFew. It leaves a changed token to the next batch.
func (s *subscriptions) feedFew() bool {
	if s.messages == nil || s.session.server.grantOf(s.session.token) != s.session.client.Grant {
		return false
	}
	return s.messages.ReceiveFew(fewMessageBytes, func(d pubsub.Delivery) error {
		s.queue(d)
		return nil
	}) == nil
}

// queue queues a copy of one message. It does not block.
func (s *subscriptions) queue(d pubsub.Delivery) {
	s.session.conn.AppendReply(func(out []byte) []byte {
		out = appendMessageHeader(out, d, s.session.client.Protocol)
		return append(append(out, d.Message().Payload...), "\r\n"...)
	})
}

// send queues one message. It writes to the client if the message or the queue is large.
func (s *subscriptions) send(d pubsub.Delivery) error {
	conn := s.session.conn
	payload := d.Message().Payload
	if len(payload) <= backpressure.SmallBody {
		s.queue(d)
		return conn.Overflow()
	}
	conn.AppendReply(func(out []byte) []byte { return appendMessageHeader(out, d, s.session.client.Protocol) })
	if err := conn.WriteShared(payload); err != nil {
		return err
	}
	conn.AppendReply(func(out []byte) []byte { return append(out, "\r\n"...) })
	return nil
}

// appendMessageHeader appends the encoding of a message up to its payload. It is the hot path of a
// large fan-out, so it builds no resp.Reply.
func appendMessageHeader(out []byte, d pubsub.Delivery, protocol int) []byte {
	if protocol >= 3 {
		out = append(out, '>')
	} else {
		out = append(out, '*')
	}
	switch kind, name := d.Subscription(); kind {
	case pubsub.Pattern:
		out = appendBulk(append(out, "4\r\n$8\r\npmessage\r\n"...), name)
	case pubsub.Shard:
		out = append(out, "3\r\n$8\r\nsmessage\r\n"...)
	default:
		out = append(out, "3\r\n$7\r\nmessage\r\n"...)
	}
	m := d.Message()
	return appendBulkLength(appendBulk(out, m.Channel), len(m.Payload))
}

func appendBulk(out []byte, text string) []byte {
	return append(append(appendBulkLength(out, len(text)), text...), "\r\n"...)
}

func appendBulkLength(out []byte, length int) []byte {
	return append(strconv.AppendInt(append(out, '$'), int64(length), 10), "\r\n"...)
}

package command

import (
	"bytes"
	"math"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// timeFormat is how a command expresses a TTL or an expiry time.
type timeFormat struct {
	// unit is the length of one unit in milliseconds.
	unit int64
	// absolute is set for Unix times. Other times are relative to now.
	absolute bool
}

var (
	inSeconds      = timeFormat{unit: 1000}
	inMilliseconds = timeFormat{unit: 1}
	atSecond       = timeFormat{unit: 1000, absolute: true}
	atMillisecond  = timeFormat{unit: 1, absolute: true}
)

// toTime converts number to a time. It returns false on overflow.
func (c timeFormat) toTime(number int64, now time.Time) (time.Time, bool) {
	if number > math.MaxInt64/c.unit || number < math.MinInt64/c.unit {
		return time.Time{}, false
	}
	number *= c.unit
	if !c.absolute {
		if number > math.MaxInt64-now.UnixMilli() {
			return time.Time{}, false
		}
		number += now.UnixMilli()
	}
	return time.UnixMilli(number), true
}

// parseExpiry parses the expiry argument of SET and its variants, which must be positive.
func (c timeFormat) parseExpiry(args [][]byte, text []byte, now time.Time) (time.Time, resp.Reply) {
	number, ok := parseInteger(text)
	if !ok {
		return time.Time{}, errNotInteger
	}
	expiry, ok := c.toTime(number, now)
	if !ok || number <= 0 {
		return time.Time{}, errExpireTime(args)
	}
	return expiry, resp.Reply{}
}

func errExpireTime(args [][]byte) resp.Reply {
	return resp.Errorf("ERR invalid expire time in '%s' command", bytes.ToLower(args[0]))
}

// expire returns the handler of EXPIRE key time [NX | XX | GT | LT] or one of its variants.
func expire(c timeFormat) ApplyFunc {
	return func(entry *Entry, args [][]byte, now time.Time) resp.Reply {
		condition, reply := parseExpireCondition(args[3:])
		if reply.Kind == resp.Error {
			return reply
		}
		number, ok := parseInteger(args[2])
		if !ok {
			return errNotInteger
		}
		expiry, ok := c.toTime(number, now)
		if !ok {
			return errExpireTime(args)
		}
		if !entry.Exists || !condition.holds(entry.ExpiresAt, expiry) {
			return resp.Number(0)
		}
		entry.setExpiry(expiry, now)
		return resp.Number(1)
	}
}

// expireCondition holds the options of EXPIRE.
type expireCondition struct {
	// withoutTTL is NX and withTTL is XX.
	withoutTTL, withTTL bool
	// later is GT and earlier is LT.
	later, earlier bool
}

func parseExpireCondition(options [][]byte) (c expireCondition, reply resp.Reply) {
	for _, option := range options {
		switch strings.ToUpper(lowerName(option)) {
		case "NX":
			c.withoutTTL = true
		case "XX":
			c.withTTL = true
		case "GT":
			c.later = true
		case "LT":
			c.earlier = true
		default:
			return c, resp.Errorf("ERR Unsupported option %s", truncate(option, maxQuoted))
		}
	}
	switch {
	case c.withoutTTL && (c.withTTL || c.later || c.earlier):
		reply = resp.Errorf("ERR NX and XX, GT or LT options at the same time are not compatible")
	case c.later && c.earlier:
		reply = resp.Errorf("ERR GT and LT options at the same time are not compatible")
	}
	return c, reply
}

// holds reports whether the expiry time may change from current to next. A zero current time means
// no TTL and counts as later than any other time.
func (c expireCondition) holds(current, next time.Time) bool {
	forever := current.IsZero()
	return !(c.withoutTTL && !forever ||
		c.withTTL && forever ||
		c.later && (forever || !next.After(current)) ||
		c.earlier && !forever && !next.Before(current))
}

// setExpiry sets the expiry time, or deletes the value if that time has passed.
func (e *Entry) setExpiry(expiry, now time.Time) {
	if !expiry.After(now) {
		e.remove()
		return
	}
	e.ExpiresAt = expiry
	e.Changed = true
}

func persist(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	expires := !entry.ExpiresAt.IsZero()
	if expires {
		entry.ExpiresAt = time.Time{}
		entry.Changed = true
	}
	return resp.OneIf(expires)
}

// ttl returns the handler of TTL, PTTL, EXPIRETIME or PEXPIRETIME. Seconds are rounded to the nearest
// integer, as in Redis.
func ttl(c timeFormat) ApplyFunc {
	return func(entry *Entry, _ [][]byte, now time.Time) resp.Reply {
		switch {
		case !entry.Exists:
			return resp.Number(-2)
		case entry.ExpiresAt.IsZero():
			return resp.Number(-1)
		}
		left := entry.ExpiresAt.UnixMilli()
		if !c.absolute {
			left = max(left-now.UnixMilli(), 0)
		}
		if c.unit == 1 {
			return resp.Number(left)
		}
		return resp.Number(left/c.unit + left%c.unit/(c.unit/2))
	}
}

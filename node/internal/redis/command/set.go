package command

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// options holds the options of SET and GETEX.
type options struct {
	// absent is NX and present is XX.
	absent, present bool
	// equal is the argument of IFEQ, or nil.
	equal []byte
	// get makes SET return the previous value.
	get bool
	// keep is KEEPTTL and persist is PERSIST.
	keep, persist bool
	// expiry is the argument of EX, PX, EXAT or PXAT, or nil.
	expiry []byte
	format timeFormat
}

var expiryOptions = map[string]timeFormat{
	"EX":   inSeconds,
	"PX":   inMilliseconds,
	"EXAT": atSecond,
	"PXAT": atMillisecond,
}

// isPlainSet reports whether a SET has no options other than a relative TTL.
func isPlainSet(args [][]byte) bool {
	return len(args) == 3 || len(args) == 5 && (isOption(args[3], "ex") || isOption(args[3], "px"))
}

// parseOptions parses the arguments after the value of SET or the key of GETEX. An option may be
// repeated, but conflicting options are invalid.
func parseOptions(args [][]byte, isSet bool) (o options, ok bool) {
	for i := 0; i < len(args); i++ {
		name := strings.ToUpper(lowerName(args[i]))
		format, isTime := expiryOptions[name]
		last := i == len(args)-1
		switch {
		case isTime && !last && !o.keep && !o.persist && (o.expiry == nil || o.format == format):
			i++
			o.expiry = args[i]
			o.format = format
		case name == "PERSIST" && !isSet && o.expiry == nil:
			o.persist = true
		case !isSet:
			return o, false
		case name == "KEEPTTL" && o.expiry == nil:
			o.keep = true
		case name == "GET":
			o.get = true
		case name == "NX" && !o.present && o.equal == nil:
			o.absent = true
		case name == "XX" && !o.absent && o.equal == nil:
			o.present = true
		case name == "IFEQ" && !last && !o.absent && !o.present && o.equal == nil:
			i++
			o.equal = append([]byte{}, args[i]...) // not nil, even if the value is empty
		default:
			return o, false
		}
	}
	return o, true
}

// allow reports whether the conditions hold for the entry.
func (o options) allow(entry *Entry) bool {
	return !(o.absent && entry.Exists ||
		(o.present || o.equal != nil) && !entry.Exists ||
		o.equal != nil && !bytes.Equal(o.equal, entry.Value))
}

func set(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	o, ok := parseOptions(args[3:], true)
	if !ok {
		return errSyntax
	}
	if entry.Type != collection.String && (o.get || o.equal != nil) { // these options read the value
		return wrongType(set(&Entry{MaxValue: entry.MaxValue}, args, now))
	}
	before := get(entry, args, now)
	written, reply := store(entry, args, args[2], o, now)
	switch {
	case reply.Kind == resp.Error:
		return reply
	case o.get:
		return before
	case !written:
		return resp.Reply{Kind: resp.Null}
	}
	return resp.OK
}

// store writes value to the entry if the conditions hold. It returns an error reply if the value is
// too large or the TTL is invalid.
func store(
	entry *Entry, args [][]byte, value []byte, o options, now time.Time,
) (written bool, reply resp.Reply) {
	var expiry time.Time
	if o.expiry != nil {
		if expiry, reply = o.format.parseExpiry(args, o.expiry, now); reply.Kind == resp.Error {
			return false, reply
		}
	}
	if reply, ok := entry.fits(int64(len(value))); !ok {
		return false, reply
	}
	if !o.allow(entry) {
		return false, resp.Reply{}
	}
	switch {
	case o.keep:
		entry.set(value, entry.ExpiresAt)
	case o.expiry == nil:
		entry.set(value, time.Time{})
	case entry.Exists || expiry.After(now):
		entry.set(value, expiry)
		entry.setExpiry(expiry, now)
	}
	return true, resp.Reply{}
}

// setFor returns the handler of SETEX or PSETEX key ttl value.
func setFor(format timeFormat) ApplyFunc {
	return func(entry *Entry, args [][]byte, now time.Time) resp.Reply {
		_, reply := store(entry, args, args[3], options{expiry: args[2], format: format}, now)
		if reply.Kind == resp.Error {
			return reply
		}
		return resp.OK
	}
}

func setNX(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	written, reply := store(entry, args, args[2], options{absent: true}, now)
	if reply.Kind == resp.Error {
		return reply
	}
	return resp.OneIf(written)
}

// mset executes MSET key value [key value ...]. For a repeated key, the last value wins.
func mset(tx Tx, args [][]byte) resp.Reply {
	if len(args)%2 == 0 {
		return WrongArity("mset")
	}
	// Each pair starts at position 1 of its slice, as it does in SET.
	replies := collect(tx, len(args)/2, func(i int) resp.Reply { return tx.Apply(i, set, args[2*i:2*i+3]) })
	return unlessFailed(resp.OK, replies...)
}

// msetNX executes MSETNX key value [key value ...].
func msetNX(tx Tx, args [][]byte) resp.Reply {
	if len(args)%2 == 0 {
		return WrongArity("msetnx")
	}
	found := collect(tx, len(args)/2, func(i int) resp.Reply { return tx.Apply(i, exists, nil) })
	if slices.ContainsFunc(found, func(r resp.Reply) bool { return r.Kind == resp.Error || r.Integer > 0 }) {
		return unlessFailed(number(0), found...)
	}
	return unlessFailed(number(1), mset(tx, args))
}

func getSet(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	before := get(entry, args, now)
	if _, reply := store(entry, args, args[2], options{}, now); reply.Kind == resp.Error {
		return reply
	}
	return before
}

func getEx(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	o, ok := parseOptions(args[2:], false)
	if !ok {
		return errSyntax
	}
	var expiry time.Time
	if o.expiry != nil {
		var reply resp.Reply
		if expiry, reply = o.format.parseExpiry(args, o.expiry, now); reply.Kind == resp.Error {
			return reply
		}
	}
	value := get(entry, args, now)
	switch {
	case !entry.Exists:
	case o.persist:
		persist(entry, args, now)
	case o.expiry != nil:
		entry.setExpiry(expiry, now)
	}
	return value
}

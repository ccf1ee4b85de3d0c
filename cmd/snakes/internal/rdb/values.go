package rdb

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// The encodings of values. From 22 on, Redis and Valkey assign the numbers independently.
const (
	plainString     = 0
	plainList       = 1
	plainSet        = 2
	textZset        = 3
	plainHash       = 4
	binaryZset      = 5
	moduleValue     = 7
	ziplistList     = 10
	intsetSet       = 11
	ziplistZset     = 12
	ziplistHash     = 13
	ziplistsList    = 14
	stream1         = 15
	listpackHash    = 16
	listpackZset    = 17
	listpacksList   = 18
	stream2         = 19
	listpackSet     = 20
	stream3         = 21
	valkeyTTLHash   = 22
	redisTTLHash    = 24
	listpackTTLHash = 25
	stream4         = 26
	stream5         = 27
)

// readKey reads a key's name, and prepares to read its value.
func (r *Reader) readKey(encoding uint64) Key {
	key := Key{Database: r.database}
	key.Type, r.unread = r.decoderFor(encoding)
	if r.unread == nil || encoding > stream3 && r.isValkey != (encoding == valkeyTTLHash) {
		r.fail(fmt.Errorf("%w, because it has a record of the unknown type %d at byte %d",
			ErrUnsupported, encoding, r.offset))
	}
	key.Name = r.readString()
	if encoding == moduleValue {
		key.Type = moduleTypeName(r.readLength())
	}
	return key
}

// decoderFor returns the type of an encoding and the function that reads it, or nil.
func (r *Reader) decoderFor(encoding uint64) (typeName string, read func()) {
	switch encoding {
	case plainString:
		return "string", r.readElement
	case plainList:
		return "list", r.repeat(r.readElement)
	case ziplistList:
		return "list", r.elements(r.readZiplist)
	case ziplistsList:
		return "list", r.repeat(r.elements(r.readZiplist))
	case listpacksList:
		return "list", r.repeat(r.readListNode)
	case plainSet:
		return "set", r.repeat(r.readElement)
	case intsetSet:
		return "set", r.elements(r.readIntset)
	case listpackSet:
		return "set", r.elements(r.readListpack)
	case textZset:
		return "zset", r.repeat(func() { r.emit(r.readString(), r.readTextScore()) })
	case binaryZset:
		return "zset", r.repeat(func() { r.emit(r.readString(), r.readBinaryScore()) })
	case ziplistZset:
		return "zset", r.pairs(r.readZiplist)
	case listpackZset:
		return "zset", r.pairs(r.readListpack)
	case plainHash:
		return "hash", r.repeat(func() { r.emit(r.readString(), r.readString()) })
	case ziplistHash:
		return "hash", r.pairs(r.readZiplist)
	case listpackHash:
		return "hash", r.pairs(r.readListpack)
	case valkeyTTLHash, redisTTLHash, listpackTTLHash:
		return "hash", func() { r.readHashWithTTLs(encoding) }
	case stream1, stream2, stream3, stream4, stream5:
		return "stream", func() { r.readStream(encoding) }
	case moduleValue:
		return "", func() { r.skipModuleValue() }
	}
	return "", nil
}

// repeat returns a decoder for a count that is followed by as many parts.
func (r *Reader) repeat(readPart func()) func() {
	return func() {
		for range r.counted() {
			readPart()
		}
	}
}

// elements returns a decoder for packed members of one item each.
func (r *Reader) elements(read func() *packed) func() {
	return func() {
		for p := read(); p.hasMore(); {
			r.emit(p.next())
		}
	}
}

// pairs returns a decoder for packed members of two items each.
func (r *Reader) pairs(read func() *packed) func() {
	return func() {
		for p := read(); p.hasMore(); {
			r.emit(p.next(), p.next())
		}
	}
}

func (r *Reader) readElement() { r.emit(r.readString()) }

// readListNode reads either one large element or a listpack.
func (r *Reader) readListNode() {
	switch r.readLength() {
	case 1:
		r.readElement()
	case 2:
		r.elements(r.readListpack)()
	default:
		r.failCorrupt("invalid list")
	}
}

func (r *Reader) readTextScore() string {
	length := r.readFixed(1)
	if length >= 253 {
		return []string{"nan", "inf", "-inf"}[length-253]
	}
	return string(r.readBytes(length))
}

func (r *Reader) readBinaryScore() string {
	return strconv.FormatFloat(math.Float64frombits(r.readFixed(8)), 'g', -1, 64)
}

func (r *Reader) readHashWithTTLs(encoding uint64) {
	before := r.Omitted.FieldTTLs
	now := time.Now().UnixMilli()
	emitLive := func(field, value string, expires uint64) {
		if int64(expires) > now {
			r.Omitted.FieldTTLs = before + 1
		}
		if int64(expires) <= 0 || int64(expires) > now { // "no TTL" is 0 in Redis and -1 in Valkey
			r.emit(field, value)
		}
	}
	switch encoding {
	case valkeyTTLHash:
		for range r.counted() {
			emitLive(r.readString(), r.readString(), r.readFixed(8))
		}
	case redisTTLHash:
		earliest := r.readFixed(8)
		for range r.counted() {
			expires := r.readLength()
			if expires != 0 {
				expires += earliest - 1
			}
			emitLive(r.readString(), r.readString(), expires)
		}
	case listpackTTLHash:
		r.readFixed(8) // the earliest expiry time
		for p := r.readListpack(); p.hasMore(); {
			emitLive(p.next(), p.next(), p.nextInteger())
		}
	}
}

// moduleTypeName returns the nine characters in the upper 54 bits of a module type's ID.
func moduleTypeName(id uint64) string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	var name [9]byte
	for i := range name {
		name[i] = alphabet[id>>(58-6*i)&63]
	}
	return string(name[:])
}

// skipModuleValue skips a sequence of tagged numbers and strings, and reports whether it has only integers that are 0.
func (r *Reader) skipModuleValue() (isEmpty bool) {
	const end, signed, unsigned, float, double, text = 0, 1, 2, 3, 4, 5
	isEmpty = true
	for r.err == nil {
		switch r.readLength() {
		case end:
			return isEmpty
		case signed, unsigned:
			if r.readLength() == 0 {
				continue
			}
		case float:
			r.readFixed(4)
		case double:
			r.readFixed(8)
		case text:
			r.readString()
		default:
			r.failCorrupt("invalid module data")
		}
		isEmpty = false
	}
	return false
}

package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// A segment is a header followed by frames, each of which starts at a multiple of alignment:
//
//	header  magic (8) number (8) nonce (8) size (8) checksum (4), zeros up to headerSize
//	frame   length of the body (4), end of the previous segment (8), checksum of the body (4),
//	        checksum of the head so far (4), then the body, zeros up to the alignment
//	body    entries: length (4), checksum (4), payload
//
// Numbers are big-endian. Checksums are CRC32C. Those of a frame start from the checksum of the
// header, which is random, and from the frame's offset, so that no client can send a value that is
// read as a frame.
const (
	magic         = "snakesj1"
	headerSize    = 64
	frameHeadSize = 20
	entryHeadSize = 8
	alignment     = 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// header is the first headerSize bytes of a segment.
type header struct {
	number uint64
	nonce  uint64
	size   uint64 // length of the file when it was created
}

func (h header) encode() []byte {
	b := append(make([]byte, 0, headerSize), magic...)
	for _, field := range [...]uint64{h.number, h.nonce, h.size} {
		b = binary.BigEndian.AppendUint64(b, field)
	}
	b = binary.BigEndian.AppendUint32(b, h.checksumSeed())
	return b[:headerSize]
}

// checksumSeed returns the checksum of h, from which the checksums of all frames in its segment
// start.
func (h header) checksumSeed() uint32 {
	b := append(make([]byte, 0, 32), magic...)
	for _, field := range [...]uint64{h.number, h.nonce, h.size} {
		b = binary.BigEndian.AppendUint64(b, field)
	}
	return crc32.Checksum(b, castagnoli)
}

func parseHeader(b []byte) (header, bool) {
	if len(b) < headerSize || string(b[:8]) != magic {
		return header{}, false
	}
	h := header{
		number: binary.BigEndian.Uint64(b[8:]),
		nonce:  binary.BigEndian.Uint64(b[16:]),
		size:   binary.BigEndian.Uint64(b[24:]),
	}
	return h, string(h.encode()) == string(b[:headerSize])
}

// checksum returns the checksum of data at offset in the segment with the given seed.
func checksum(seed uint32, offset int64, data []byte) uint32 {
	var place [12]byte
	binary.BigEndian.PutUint32(place[:], seed)
	binary.BigEndian.PutUint64(place[4:], uint64(offset))
	return crc32.Update(crc32.Checksum(place[:], castagnoli), castagnoli, data)
}

// appendEntry appends an entry to a body.
func appendEntry(body []byte, e Entry) []byte {
	start := len(body)
	body = binary.BigEndian.AppendUint32(body, uint32(len(e.Head)+len(e.Tail)))
	body = append(body, 0, 0, 0, 0) // the checksum
	body = append(append(body, e.Head...), e.Tail...)
	entry := body[start:]
	binary.BigEndian.PutUint32(entry[4:], entryChecksum(entry[:4], entry[entryHeadSize:]))
	return body
}

func entryChecksum(length, payload []byte) uint32 {
	return crc32.Update(crc32.Checksum(length, castagnoli), castagnoli, payload)
}

// parseEntry returns the payload of the entry at the start of b, and the rest of b.
func parseEntry(b []byte) (payload, rest []byte, err error) {
	if len(b) < entryHeadSize {
		return nil, nil, fmt.Errorf("%w: truncated entry", ErrDamaged)
	}
	length := binary.BigEndian.Uint32(b)
	if uint64(length) > uint64(len(b)-entryHeadSize) {
		return nil, nil, fmt.Errorf("%w: truncated entry of %d bytes", ErrDamaged, length)
	}
	end := entryHeadSize + int(length)
	payload = b[entryHeadSize:end:end]
	if entryChecksum(b[:4], payload) != binary.BigEndian.Uint32(b[4:]) {
		return nil, nil, fmt.Errorf("%w: entry checksum mismatch", ErrDamaged)
	}
	return payload, b[end:], nil
}

// sealFrame fills in the head of frame for its position in a segment and pads frame to the
// alignment. The first frameHeadSize bytes of frame are free for the head; the body follows.
func sealFrame(frame []byte, seed uint32, offset, previousEnd int64) []byte {
	body := frame[frameHeadSize:]
	binary.BigEndian.PutUint32(frame, uint32(len(body)))
	binary.BigEndian.PutUint64(frame[4:], uint64(previousEnd))
	binary.BigEndian.PutUint32(frame[12:], checksum(seed, offset, body))
	binary.BigEndian.PutUint32(frame[16:], checksum(seed, offset, frame[:16]))
	return append(frame, make([]byte, alignUp(len(frame))-len(frame))...)
}

func alignUp(n int) int { return (n + alignment - 1) / alignment * alignment }

// frame is a complete frame in a segment.
type frame struct {
	offset      int64
	previousEnd int64 // where the previous segment ended; valid in the first frame of a segment
	body        []byte
	end         int64
}

// parseFrame parses the frame at offset of a segment. It reports false if there is no complete one.
func parseFrame(segment []byte, seed uint32, offset int64) (frame, bool) {
	if offset > int64(len(segment))-frameHeadSize {
		return frame{}, false
	}
	head := segment[offset:][:frameHeadSize]
	length := int64(binary.BigEndian.Uint32(head))
	if length == 0 || length > int64(len(segment))-offset-frameHeadSize ||
		checksum(seed, offset, head[:16]) != binary.BigEndian.Uint32(head[16:]) {
		return frame{}, false
	}
	body := segment[offset+frameHeadSize:][:length]
	if checksum(seed, offset, body) != binary.BigEndian.Uint32(head[12:]) {
		return frame{}, false
	}
	f := frame{offset: offset, body: body, end: int64(alignUp(int(offset + frameHeadSize + length)))}
	f.previousEnd = int64(binary.BigEndian.Uint64(head[4:]))
	return f, true
}

// nextFrame returns the first complete frame that starts at offset or later.
func nextFrame(segment []byte, seed uint32, offset int64) (frame, bool) {
	for ; offset <= int64(len(segment))-frameHeadSize; offset += alignment {
		if f, ok := parseFrame(segment, seed, offset); ok {
			return f, true
		}
	}
	return frame{}, false
}

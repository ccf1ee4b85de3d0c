package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"strings"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	readBuffer = 64 << 10
	// initialBody is how much memory is allocated for a body before any of it was read.
	initialBody = 1 << 20
)

// Reader reads a backup sequentially. It is not safe for concurrent use.
type Reader struct {
	r          *bufio.Reader
	sha        hash.Hash
	checksum   uint32 // of the last frame
	offset     int64
	tally      tally
	header     Header
	seen       *seen.Set
	databases  *[]AtomicDatabase // a pointer keeps Reader comparable
	unreadable *[]string         // likewise
	collected  *seen.Set
	trailer    Trailer
	err        error // sticky: all later calls return it
}

// NewReader reads the header of the backup in r and returns a Reader for the rest. It may read
// ahead in r. The error matches [ErrDamaged] or [ErrFormat], or comes from r.
func NewReader(r io.Reader) (*Reader, error) {
	b := &Reader{r: bufio.NewReaderSize(r, readBuffer), sha: sha256.New(), unreadable: new([]string)}
	if err := b.readMagic(); err != nil {
		return nil, err
	}
	text, err := b.readFrameOf(kindHeader)
	if err == nil {
		err = b.decodeJSON(text, &b.header)
	}
	if err == nil {
		b.seen, err = b.readSet(kindSeen)
	}
	if err == nil && b.header.Format >= 3 {
		err = b.readDatabases()
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

// Header returns the header of the backup.
func (b *Reader) Header() Header { return b.header }

// AtomicDatabases returns the databases in ascending order. The caller must not modify them.
func (b *Reader) AtomicDatabases() []AtomicDatabase {
	if b.databases == nil {
		return nil
	}
	return *b.databases
}

// Seen returns the writes that the node had seen when it wrote the backup. For each of these
// writes, the backup contains its record or a newer record of the same key, unless the write was a
// delete whose tombstone had been purged or was in a database. The caller must not modify the
// set.
func (b *Reader) Seen() *seen.Set { return b.seen }

// Collected returns the writes that may have been deletes whose tombstones had been purged. It is
// valid once [Reader.Next] has returned [io.EOF]. The caller must not modify the set.
func (b *Reader) Collected() *seen.Set { return b.collected }

// Unreadable returns the keys of the records that the backup lacks, because no node could read them.
// It is valid once [Reader.Next] has returned [io.EOF]. The caller must not modify the keys.
func (b *Reader) Unreadable() []string { return *b.unreadable }

// Trailer returns the trailer. It is valid once [Reader.Next] has returned [io.EOF].
func (b *Reader) Trailer() Trailer { return b.trailer }

// Next returns the next record in ascending key order. The caller owns the value. After the last
// record of a complete backup, Next returns [io.EOF]. Any other error matches [ErrDamaged] or comes
// from the underlying reader, and further calls return the same error.
func (b *Reader) Next() (replication.Record, error) {
	if b.err != nil {
		return replication.Record{}, b.err
	}
	var r replication.Record
	r, b.err = b.readRecord()
	return r, b.err
}

// Verify reads and checks an entire backup. It returns the same errors as [NewReader] and
// [Reader.Next], or one that matches [ErrIncomplete], with which the Trailer is valid. The Header is
// valid unless the error comes from NewReader.
func Verify(r io.Reader) (Header, Trailer, error) {
	b, err := NewReader(r)
	if err != nil {
		return Header{}, Trailer{}, err
	}
	for err == nil {
		var r replication.Record
		if r, err = b.Next(); err == nil {
			_, err = b.IsRestorable(r)
		}
	}
	if errors.Is(err, io.EOF) {
		err = CheckComplete(b.Unreadable())
	}
	return b.header, b.trailer, err
}

// CheckComplete returns an error that matches [ErrIncomplete] and names the first of the unreadable
// keys, or nil if there are none.
func CheckComplete(unreadable []string) error {
	const maxNamed = 10
	if len(unreadable) == 0 {
		return nil
	}
	names := strings.Join(unreadable[:min(len(unreadable), maxNamed)], ", ")
	if len(unreadable) > maxNamed {
		names += fmt.Sprintf(" and %d more", len(unreadable)-maxNamed)
	}
	return fmt.Errorf("%w: no node could read %s", ErrIncomplete, names)
}

func (b *Reader) readRecord() (replication.Record, error) {
	offset := b.offset
	k, body, err := b.readFrame()
	for ; err == nil && k == kindUnreadable; k, body, err = b.readFrame() {
		if err := b.tally.addUnreadable(string(body)); err != nil {
			return replication.Record{}, damaged(offset, "%v", err)
		}
		*b.unreadable = append(*b.unreadable, string(body))
		offset = b.offset
	}
	switch {
	case err != nil:
		return replication.Record{}, err
	case k == kindCollected:
		b.collected, err = b.parseSet(body)
		if err == nil {
			err = b.readEnd()
		}
		return replication.Record{}, err
	case k != kindRecord:
		return replication.Record{}, damaged(offset, "found a frame of kind %q, want a record", byte(k))
	}
	r, err := parseRecord(body)
	if err == nil {
		err = b.tally.add(r)
	}
	if err != nil {
		return replication.Record{}, damaged(offset, "%v", err)
	}
	return r, nil
}

// readEnd reads and checks the trailer, which must be the last frame. It returns io.EOF on success.
func (b *Reader) readEnd() error {
	offset := b.offset
	hash := b.sha.Sum(nil)
	text, err := b.readFrameOf(kindTrailer)
	if err != nil {
		return err
	}
	var trailer Trailer
	if err := b.decodeJSON(text, &trailer); err != nil {
		return err
	}
	if want := b.tally.newTrailer(hash); trailer != want {
		return damaged(offset, "the trailer says %+v, but the file has %+v", trailer, want)
	}
	switch _, err := b.r.ReadByte(); {
	case err == nil:
		return damaged(b.offset, "unexpected data after the trailer")
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("read the backup at byte %d: %w", b.offset, err)
	}
	b.trailer = trailer
	return io.EOF
}

func (b *Reader) readMagic() error {
	line := make([]byte, len(magic))
	n, err := b.readFull(line)
	switch {
	case string(line) == magic, string(line) == magic1, string(line) == magic3, string(line) == magic4:
		b.header.Format = map[string]int{magic: 2, magic3: 3, magic4: 4}[string(line)]
		b.checksum = crc32.Checksum(line, castagnoli)
		return nil
	case err != nil && !errors.Is(err, ErrDamaged):
		return err
	case strings.HasPrefix(string(line[:n]), magicPrefix) && line[len(magicPrefix)] >= '5' &&
		line[len(magicPrefix)] <= '9':
		return fmt.Errorf("%w: %q; use a later release of snakes to read it", ErrFormat, bytes.TrimSpace(line[:n]))
	}
	return damaged(0, "the file does not start with a backup header")
}

// readFrameOf reads the next frame, which must be of kind want.
func (b *Reader) readFrameOf(want kind) ([]byte, error) {
	offset := b.offset
	k, body, err := b.readFrame()
	if err == nil && k != want {
		err = damaged(offset, "found a frame of kind %q, want kind %q", byte(k), byte(want))
	}
	return body, err
}

func (b *Reader) readDatabases() error {
	body, err := b.readFrameOf(kindDatabases)
	if err != nil {
		return err
	}
	b.databases = new([]AtomicDatabase)
	if *b.databases, err = parseDatabases(body); err != nil {
		return damaged(b.offset, "atomic databases: %v", err)
	}
	return nil
}

func (b *Reader) readSet(k kind) (*seen.Set, error) {
	body, err := b.readFrameOf(k)
	if err != nil {
		return nil, err
	}
	return b.parseSet(body)
}

func (b *Reader) parseSet(body []byte) (*seen.Set, error) {
	set, rest, err := seen.Decode(body)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d trailing bytes", len(rest))
	}
	if err != nil {
		return nil, damaged(b.offset, "seen set: %v", err)
	}
	return set, nil
}

func (b *Reader) decodeJSON(text []byte, result any) error {
	if len(text) > maxText {
		return damaged(b.offset, "text of %d bytes is too long", len(text))
	}
	if err := json.Unmarshal(text, result); err != nil {
		return damaged(b.offset, "%v", err)
	}
	return nil
}

// readFrame reads the next frame. The caller owns the body.
func (b *Reader) readFrame() (kind, []byte, error) {
	offset := b.offset
	var head [headSize]byte
	if _, err := b.readFull(head[:]); err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(head[1:])
	if length > maxBody {
		return 0, nil, damaged(offset, "frame of %d bytes is too large", length)
	}
	body, err := b.readBody(int(length))
	if err != nil {
		return 0, nil, err
	}
	var checksum [checksumSize]byte
	if _, err := b.readFull(checksum[:]); err != nil {
		return 0, nil, err
	}
	b.checksum = frameChecksum(b.checksum, head[:], body)
	if got := binary.BigEndian.Uint32(checksum[:]); got != b.checksum {
		return 0, nil, damaged(offset, "checksum %08x, want %08x", got, b.checksum)
	}
	return kind(head[0]), body, nil
}

// readBody reads the body of a frame. Because length may be corrupt, it grows the buffer as data
// arrives, to at most twice the bytes read.
func (b *Reader) readBody(length int) ([]byte, error) {
	body := make([]byte, 0, min(length, initialBody))
	for len(body) < length {
		if len(body) == cap(body) {
			grown := make([]byte, len(body), min(length, 2*len(body)))
			copy(grown, body)
			body = grown
		}
		n, err := b.readFull(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if err != nil {
			return nil, err
		}
	}
	return body, nil
}

// readFull fills p. At the end of the input the error is ErrDamaged.
func (b *Reader) readFull(p []byte) (int, error) {
	n, err := io.ReadFull(b.r, p)
	_, _ = b.sha.Write(p[:n]) // the error is always nil
	b.offset += int64(n)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return n, damaged(b.offset, "unexpected end of file")
	case err != nil:
		return n, fmt.Errorf("read the backup at byte %d: %w", b.offset, err)
	}
	return n, nil
}

// damaged returns an ErrDamaged for the frame at offset.
func damaged(offset int64, format string, args ...any) error {
	return fmt.Errorf("%w: at byte %d: %s", ErrDamaged, offset, fmt.Sprintf(format, args...))
}

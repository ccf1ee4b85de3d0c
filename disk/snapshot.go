package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"slices"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication/version"
)

// A snapshot is a file with the index and the history as of the end of a segment of the journal, so
// that Open need not read each file. There are two such files, which are overwritten in turn: while
// one is being written, the other is complete. The segments that the older snapshot lacks are kept,
// so that it is as good as the newer one, and only takes longer.
//
//	snapshot  line of text, then parts
//	part      length (4), checksum (4), payload
//	first     last segment covered (8), number of records (8), number of unreadable files (8),
//	          length (4) and name of each, history
//	others    records: if it expires, 0 (1) and the time as a varint; length of the key (1), key,
//	          version, size * 4 + flags as a varint
//	last      empty
//
// Each checksum includes the line of text and all parts before. So a part of an earlier snapshot in
// the same file is never taken for one of this snapshot.
const (
	snapshotHeader    = "snakes1 index %020d\n"
	partBytes         = 64 << 10
	minSnapshotRecord = 1 + 1 + version.Size + 1 // minimal length of a record in bytes

	deletedFlag = 1
	damagedFlag = 2
)

var snapshotFileNames = [2]string{"index-a", "index-b"}

// snapshotContent is the content of a snapshot.
type snapshotContent struct {
	segment    uint64 // the last segment of the journal whose entries are all included
	records    *index.Snapshot
	unreadable []string
	history    *history
}

// writeSnapshot writes c over the older of the two snapshots.
func (s *Store) writeSnapshot(c snapshotContent) error {
	generation := s.snapshotGeneration + 1
	name := snapshotFileNames[generation%2]
	var size int64
	err := s.volume.RetryWithBallast(func() (err error) {
		size, err = s.writeSnapshotFile(name, generation, c)
		return err
	})
	if err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := s.volume.SyncDir(topDir); err != nil { // the file may be new
		return fmt.Errorf("write snapshot: %w", err)
	}
	s.snapshotGeneration = generation
	s.snapshotSegment.Store(c.segment)
	s.snapshotBytes.Store(size)
	return nil
}

func (s *Store) writeSnapshotFile(name string, generation uint64, c snapshotContent) (size int64, err error) {
	f, err := s.volume.FS.OpenFile(name, volume.InPlace)
	if err != nil {
		return 0, s.volume.HandleError(err)
	}
	w := &snapshotWriter{file: f}
	w.writeHeader(generation)
	w.writeContent(c)
	err = w.err
	if err == nil {
		err = f.Truncate(w.size)
	}
	return w.size, s.volume.HandleError(volume.SyncAndClose(f, name, err))
}

type snapshotWriter struct {
	file volume.File
	size int64
	sum  uint32
	part []byte // with space for its head in front
	err  error
}

func (w *snapshotWriter) writeHeader(generation uint64) {
	line := fmt.Appendf(nil, snapshotHeader, generation)
	w.sum = crc32.Checksum(line, castagnoli)
	w.writeBytes(line)
}

func (w *snapshotWriter) writeBytes(b []byte) {
	if w.err == nil {
		_, w.err = w.file.WriteAt(b, w.size)
		w.size += int64(len(b))
	}
}

func (w *snapshotWriter) writeContent(c snapshotContent) {
	w.part = make([]byte, 8, min(partBytes, 64*c.records.Len())+1<<10)
	for _, n := range [...]uint64{c.segment, uint64(c.records.Len()), uint64(len(c.unreadable))} {
		w.part = binary.BigEndian.AppendUint64(w.part, n)
	}
	for _, name := range c.unreadable {
		w.part = binary.BigEndian.AppendUint32(w.part, uint32(len(name)))
		w.part = append(w.part, name...)
	}
	w.part = append(w.part, c.history.encode()...)
	w.endPart()
	for e := range c.records.All() {
		w.part = appendSnapshotRecord(w.part, e)
		if len(w.part) >= partBytes {
			w.endPart()
		}
		if w.err != nil {
			return
		}
	}
	if len(w.part) > 8 {
		w.endPart()
	}
	w.endPart()
}

// endPart writes the current part and begins another.
func (w *snapshotWriter) endPart() {
	payload := w.part[8:]
	w.sum = crc32.Update(w.sum, castagnoli, payload)
	binary.BigEndian.PutUint32(w.part, uint32(len(payload)))
	binary.BigEndian.PutUint32(w.part[4:], w.sum)
	w.writeBytes(w.part)
	w.part = w.part[:8]
}

func appendSnapshotRecord(b []byte, e index.Entry) []byte {
	if e.Meta.Ends != 0 {
		b = binary.AppendUvarint(append(b, 0), uint64(e.Meta.Ends))
	}
	b = append(append(b, byte(len(e.Key))), e.Key...)
	b, _ = e.Meta.Version.AppendBinary(b) // never returns an error
	flags := uint64(e.Meta.Size) << 2
	if e.Meta.Deleted {
		flags |= deletedFlag
	}
	if e.Damaged {
		flags |= damagedFlag
	}
	return binary.AppendUvarint(b, flags)
}

// parseSnapshotRecord parses the record at the start of b and returns the rest of b. text must have
// the same bytes as b; the key is a substring of it.
func parseSnapshotRecord(b []byte, text string) (e index.Entry, rest []byte, err error) {
	if len(b) > 0 && b[0] == 0 {
		ends, used := binary.Uvarint(b[1:])
		if used <= 0 || ends == 0 || ends > math.MaxInt64 {
			return index.Entry{}, nil, fmt.Errorf("%w: invalid expiry time in snapshot", ErrBadContent)
		}
		e.Meta.Ends = int64(ends)
		b = b[1+used:]
		text = text[1+used:]
	}
	if len(b) == 0 || len(b) < 1+int(b[0])+version.Size+1 {
		return index.Entry{}, nil, fmt.Errorf("%w: truncated record in snapshot", ErrBadContent)
	}
	n := 1 + int(b[0])
	e.Key = text[1:n]
	e.Meta.Version, err = version.Decode(b[n:])
	if err != nil {
		return index.Entry{}, nil, fmt.Errorf("%w: invalid record in snapshot: %w", ErrBadContent, err)
	}
	flags, used := binary.Uvarint(b[n+version.Size:])
	if used <= 0 {
		return index.Entry{}, nil, fmt.Errorf("%w: invalid record size in snapshot", ErrBadContent)
	}
	e.Meta.Size = int64(flags >> 2)
	e.Meta.Deleted = flags&deletedFlag != 0
	e.Damaged = flags&damagedFlag != 0
	return e, b[n+version.Size+used:], nil
}

// parseSnapshotHeader returns the number of a snapshot and the length of its line of text.
func parseSnapshotHeader(data []byte) (generation uint64, line int, ok bool) {
	line = len(fmt.Sprintf(snapshotHeader, 0))
	if len(data) < line {
		return 0, 0, false
	}
	if _, err := fmt.Sscanf(string(data[:line]), snapshotHeader, &generation); err != nil {
		return 0, 0, false
	}
	return generation, line, string(fmt.Appendf(nil, snapshotHeader, generation)) == string(data[:line])
}

// parseSnapshot reads a snapshot into a new index, which is still in its loading phase. It leaves
// c.records empty. It calls onProgress with the number of bytes read, and returns its error.
func parseSnapshot(data []byte, onProgress func(bytes int) error) (x *index.Index, c snapshotContent, err error) {
	_, line, ok := parseSnapshotHeader(data)
	if !ok {
		return nil, c, fmt.Errorf("%w: not a snapshot", ErrBadContent)
	}
	r := partReader{rest: data[line:], sum: crc32.Checksum(data[:line], castagnoli)}
	first, err := r.nextPart()
	if err != nil {
		return nil, c, err
	}
	c, count, err := parseFirstPart(first)
	if err != nil {
		return nil, c, err
	}
	x = index.New(int(min(count, uint64(len(data)/minSnapshotRecord))), keyPath)
	for {
		part, err := r.nextPart()
		if err == nil {
			err = onProgress(len(data) - len(r.rest))
		}
		if err != nil {
			return nil, c, err
		}
		if len(part) == 0 {
			break
		}
		for text := string(part); len(part) > 0; {
			var e index.Entry
			before := len(part)
			if e, part, err = parseSnapshotRecord(part, text); err != nil {
				return nil, c, err
			}
			text = text[before-len(part):]
			x.Set(e)
			count--
		}
	}
	if count != 0 || len(r.rest) > 0 {
		return nil, c, fmt.Errorf("%w: snapshot lacks %d records or has trailing bytes", ErrBadContent, int64(count))
	}
	for _, name := range c.unreadable {
		x.SetUnreadable(name)
	}
	return x, c, nil
}

func parseFirstPart(b []byte) (c snapshotContent, count uint64, err error) {
	if len(b) < 24 {
		return c, 0, fmt.Errorf("%w: truncated snapshot", ErrBadContent)
	}
	c.segment = binary.BigEndian.Uint64(b)
	count = binary.BigEndian.Uint64(b[8:])
	n := binary.BigEndian.Uint64(b[16:])
	b = b[24:]
	for range n {
		if len(b) < 4 || uint64(len(b)-4) < uint64(binary.BigEndian.Uint32(b)) {
			return c, 0, fmt.Errorf("%w: truncated snapshot", ErrBadContent)
		}
		end := 4 + int(binary.BigEndian.Uint32(b))
		c.unreadable = append(c.unreadable, string(b[4:end]))
		b = b[end:]
	}
	c.history, err = decodeHistory(b)
	return c, count, err
}

type partReader struct {
	rest []byte
	sum  uint32
}

// nextPart returns the payload of the next part.
func (r *partReader) nextPart() ([]byte, error) {
	if len(r.rest) < 8 || uint64(len(r.rest)-8) < uint64(binary.BigEndian.Uint32(r.rest)) {
		return nil, fmt.Errorf("%w: truncated snapshot", ErrBadContent)
	}
	end := 8 + int(binary.BigEndian.Uint32(r.rest))
	part := r.rest[8:end]
	r.sum = crc32.Update(r.sum, castagnoli, part)
	if binary.BigEndian.Uint32(r.rest[4:]) != r.sum {
		return nil, fmt.Errorf("%w: snapshot checksum mismatch", ErrBadContent)
	}
	r.rest = r.rest[end:]
	return part, nil
}

// loadSnapshot fills the index and the history from the newest complete snapshot. It reports
// whether there is one.
func (s *Store) loadSnapshot(progress *progressReporter) (found bool, err error) {
	type candidate struct {
		name       string
		generation uint64
		data       []byte
	}
	var candidates []candidate
	for _, name := range snapshotFileNames {
		data, err := s.volume.FS.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if volume.IsBusy(err) {
			return false, fmt.Errorf("read snapshot: %w", err)
		}
		if err != nil {
			s.logger.Warn("cannot read index snapshot; falling back to an older snapshot or a full scan",
				"file", name, "error", err)
			continue
		}
		generation, _, _ := parseSnapshotHeader(data)
		candidates = append(candidates, candidate{name, generation, data})
	}
	slices.SortFunc(candidates, func(a, b candidate) int { return int(b.generation) - int(a.generation) })
	for _, c := range candidates {
		x, content, err := parseSnapshot(c.data, func(bytes int) error {
			return progress.report("snapshot of the index", bytes, len(c.data))
		})
		if progress.err != nil {
			return false, progress.err
		}
		if err != nil {
			s.logger.Warn("index snapshot is incomplete, probably after a crash; "+
				"falling back to an older snapshot or a full scan",
				"file", c.name, "error", err)
			continue
		}
		s.index = x
		s.history = content.history
		s.snapshotGeneration = c.generation
		s.snapshotSegment.Store(content.segment)
		s.snapshotBytes.Store(int64(len(c.data)))
		return true, nil
	}
	return false, nil
}

package replica

import (
	"cmp"
	"errors"
	"hash/crc32"

	"github.com/protocol7/snakes/replication/internal/kv"
)

// spoolMemory is the number of bytes at which a spool moves its buffer to a file.
const spoolMemory = 4 << 20

// spool is an append-only log of values, whose end is in memory. It is not safe for concurrent use.
type spool struct {
	store       kv.Store
	file        kv.Scratch // nil until it is needed
	flushed     int64      // bytes in file
	buffer      []byte
	bufferBytes int // replaces spoolMemory unless it is 0
}

// spooled locates a content type and the value that follows it.
type spooled struct {
	offset   int64
	typeSize int32
	checksum uint32
}

// add appends the content type and value of r.
func (s *spool) add(r kv.Record) (at spooled, err error) {
	start := len(s.buffer)
	s.buffer = append(append(s.buffer, r.ContentType...), r.Value...)
	at = spooled{s.flushed + int64(start), int32(len(r.ContentType)), crc32.ChecksumIEEE(s.buffer[start:])}
	disk, hasDisk := s.store.(kv.ScratchStore)
	if len(s.buffer) < cmp.Or(s.bufferBytes, spoolMemory) || !hasDisk {
		return at, nil
	}
	if s.file == nil {
		if s.file, err = disk.CreateScratch(); err != nil {
			return at, err
		}
	}
	_, err = s.file.WriteAt(s.buffer, s.flushed)
	s.flushed += int64(len(s.buffer))
	s.buffer = nil
	return at, err
}

// read returns a content type and a copy of its value, which has the given size.
func (s *spool) read(at spooled, size int64) (contentType string, value []byte, err error) {
	data := make([]byte, int64(at.typeSize)+size)
	if at.offset >= s.flushed {
		copy(data, s.buffer[at.offset-s.flushed:])
	} else if _, err := s.file.ReadAt(data, at.offset); err != nil {
		return "", nil, err
	}
	if crc32.ChecksumIEEE(data) != at.checksum {
		return "", nil, errors.New("the temporary file with overwritten values is corrupt")
	}
	return string(data[:at.typeSize]), data[at.typeSize:], nil
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // the content is no longer needed
	}
	*s = spool{}
}

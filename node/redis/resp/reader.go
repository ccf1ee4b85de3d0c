package resp

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
)

const (
	// SmallWord is the longest word that Next returns in the memory of its Reader, and for which no
	// memory is reserved.
	SmallWord = 16 << 10
	// minBuffer and maxBuffer are the sizes of the buffer for what has arrived. Idle connections have
	// the small one. What arrives at once is carried out at once, up to the large one.
	minBuffer = 1 << 10
	maxBuffer = SmallWord
	// maxLine limits a command without a frame, as Redis does (PROTO_INLINE_MAX_SIZE).
	maxLine = 64 << 10
	// maxHeader is the longest line with a number: its kind, 20 digits and the end of the line.
	maxHeader = 32
	// maxLength is the longest word that may be announced, as in Redis (proto-max-bulk-len). What is
	// above Limits.Value is dropped while it arrives, so that the client gets its answer.
	maxLength = 512 << 20
	// maxWords limits the words of a command, as Redis does.
	maxWords = 1 << 20
	// wordBytes is what a word takes beside its text.
	wordBytes = 32
	// A client that has not shown who it is may send no more than this, as in Redis.
	maxStrangerWords  = 10
	maxStrangerLength = 16 << 10
)

// Limits says how long a command may be. Longer ones are dropped.
type Limits struct {
	// Value is the longest word in bytes, and Command how much all words of one command may take.
	Value, Command int64
}

// ProtocolError says that what arrived is no command. Nobody knows where the next one begins, so the
// connection has to end.
type ProtocolError struct {
	// Problem is in the words of Redis, for the client.
	Problem string
}

// Error implements error.
func (e *ProtocolError) Error() string { return "protocol error: " + e.Problem }

// Refusal is why a command was dropped while it arrived. The next one can be read.
type Refusal struct {
	Err error
	// Command is the name of the command, truncated. It is empty if the name itself was dropped.
	Command string
}

// Error implements error.
func (r *Refusal) Error() string { return r.Err.Error() }

// Unwrap is for errors.Is and errors.As.
func (r *Refusal) Unwrap() error { return r.Err }

// ErrTooLong is wrapped by the Refusal of a command that is above the Limits.
var ErrTooLong = errors.New("too long")

// Reader reads commands. It is not safe for concurrent use.
type Reader struct {
	// Stranger: the client has not shown who it is, and may only send short commands.
	Stranger bool
	// Reserve acquires n more bytes for the command that arrives. The caller releases them once the
	// command is done or refused. An error is the reason to drop the command. nil: memory is free.
	Reserve func(n int64) error

	src    io.Reader
	limits Limits
	buffer []byte // what has arrived; from at on, nothing was read yet
	at     int

	// The command that arrives:
	missing  int      // how many of its words are missing; 0: none has begun
	words    [][]byte // those that have arrived
	owned    int      // how many of them are in memory of their own
	size     int64    // what its words take, the next one included
	reserved int64
	refused  *Refusal // why it is dropped

	// The next word of it:
	length int    // -1: not known yet
	taken  int    // how many of its bytes have left the buffer
	long   []byte // those bytes, unless the command is dropped
}

// NewReader returns a Reader of the commands that src sends.
func NewReader(src io.Reader, limits Limits) *Reader {
	return &Reader{src: src, limits: limits, length: -1}
}

// HasBegun reports whether a part of a command has arrived.
func (r *Reader) HasBegun() bool { return r.missing > 0 || r.at < len(r.buffer) }

// Reserved returns how many bytes the command that arrives has reserved.
func (r *Reader) Reserved() int64 { return r.reserved }

// Fill waits until more has arrived. The words that Next has returned are then invalid, except
// those above SmallWord.
func (r *Reader) Fill() error {
	for ; r.owned < len(r.words); r.owned++ {
		if word := &r.words[r.owned]; len(*word) <= SmallWord {
			*word = bytes.Clone(*word)
		}
	}
	if free := r.long[len(r.long):cap(r.long)]; len(free) > 0 && r.at == len(r.buffer) {
		n, err := r.src.Read(free)
		r.long, r.taken = r.long[:len(r.long)+n], r.taken+n
		return ignoreIf(n > 0, err)
	}
	r.makeRoom()
	n, err := r.src.Read(r.buffer[len(r.buffer):cap(r.buffer)])
	r.buffer = r.buffer[:len(r.buffer)+n]
	return ignoreIf(n > 0, err)
}

// ignoreIf returns nil if something was read: the next read returns the error again.
func ignoreIf(hasRead bool, err error) error {
	if hasRead {
		return nil
	}
	return err
}

// makeRoom moves the rest of the buffer to its beginning. The buffer grows if it was full, and
// shrinks if it was nearly empty.
func (r *Reader) makeRoom() {
	rest, size := r.buffer[r.at:], cap(r.buffer)
	switch {
	case len(r.buffer) == size:
		size = min(max(4*size, minBuffer), maxBuffer)
	case len(r.buffer) < size/8:
		size = max(size/4, minBuffer)
	}
	if size < len(rest)+minBuffer/2 { // a long line
		size = 2 * (len(rest) + minBuffer)
	}
	if size != cap(r.buffer) {
		r.buffer = append(make([]byte, 0, size), rest...)
	} else {
		r.buffer = r.buffer[:copy(r.buffer, rest)]
	}
	r.at = 0
}

// Next returns the words of the next command, at least one; nil if the rest of it has not arrived.
// The error is a [*Refusal] or a [*ProtocolError].
func (r *Reader) Next() ([][]byte, error) {
	for r.missing == 0 {
		if r.at == len(r.buffer) {
			return nil, nil
		}
		if r.buffer[r.at] != '*' {
			words, complete, err := r.readLine()
			if !complete || err != nil || len(words) > 0 {
				return words, err
			}
			continue
		}
		if complete, err := r.begin(); !complete || err != nil {
			return nil, err
		}
	}
	for r.missing > 0 {
		if complete, err := r.readWord(); !complete || err != nil {
			return nil, err
		}
	}
	words, refused := r.words, r.refused
	r.words, r.owned, r.refused, r.size, r.reserved = nil, 0, nil, 0, 0
	if refused != nil {
		return nil, refused
	}
	return words, nil
}

// begin reads the number of words of a command, which is 0 or less if it has none.
func (r *Reader) begin() (complete bool, err error) {
	count, complete, err := r.readNumber("invalid multibulk length", maxWords)
	if !complete || err != nil {
		return false, err
	}
	if r.Stranger && count > maxStrangerWords {
		return false, &ProtocolError{"unauthenticated multibulk length"}
	}
	r.missing = max(0, count)
	r.words = make([][]byte, 0, min(r.missing, 16)) // the number may be false
	return true, nil
}

// readNumber reads the line with a number that follows one byte of its kind.
func (r *Reader) readNumber(problem string, most int64) (number int, complete bool, err error) {
	line, _, complete := bytes.Cut(r.buffer[r.at:min(len(r.buffer), r.at+maxHeader)], []byte("\r\n"))
	if !complete && len(line) < maxHeader {
		return 0, false, nil
	}
	n, err := strconv.ParseInt(string(line[1:]), 10, 64)
	if !complete || err != nil || n > most {
		return 0, false, &ProtocolError{problem}
	}
	r.at += len(line) + 2
	return int(n), true, nil
}

// readWord reads the next word of the command, as far as it has arrived.
func (r *Reader) readWord() (complete bool, err error) {
	if r.length < 0 {
		if complete, err := r.readLength(); !complete || err != nil {
			return false, err
		}
	}
	arrived := r.buffer[r.at:]
	if r.taken == 0 && r.refused == nil && r.length+2 <= min(cap(r.buffer), maxBuffer) {
		if len(arrived) < r.length+2 {
			return false, nil
		}
		r.words = append(r.words, arrived[:r.length:r.length])
		r.at += r.length
		return r.endWord()
	}
	part := arrived[:min(len(arrived), r.length-r.taken)]
	r.at, r.taken = r.at+len(part), r.taken+len(part)
	if r.refused == nil {
		r.long = append(r.long, part...)
		if len(r.long) == cap(r.long) && r.taken < r.length {
			r.long = slices.Grow(r.long, min(max(3*len(r.long), SmallWord), r.length-r.taken))
		}
		r.long = r.long[:len(r.long):min(cap(r.long), r.length)] // so that Fill reads no further
	}
	if r.taken < r.length || len(r.buffer)-r.at < 2 {
		return false, nil
	}
	if r.refused == nil {
		r.words = append(r.words, r.long)
	}
	return r.endWord()
}

// readLength reads the length of the next word, and finds out whether the command can be taken.
func (r *Reader) readLength() (complete bool, err error) {
	if r.at == len(r.buffer) {
		return false, nil
	}
	if kind := r.buffer[r.at]; kind != '$' {
		return false, &ProtocolError{fmt.Sprintf("expected '$', got '%c'", kind)}
	}
	length, complete, err := r.readNumber("invalid bulk length", maxLength)
	switch {
	case !complete || err != nil:
		return false, err
	case length < 0:
		return false, &ProtocolError{"invalid bulk length"}
	case r.Stranger && length > maxStrangerLength:
		return false, &ProtocolError{"unauthenticated bulk length"}
	}
	r.length = length
	if r.size += int64(length) + wordBytes; r.refused == nil {
		if err := r.admit(); err != nil {
			r.refused = &Refusal{Err: err}
			if len(r.words) > 0 {
				r.refused.Command = string(r.words[0][:min(len(r.words[0]), maxHeader)])
			}
			r.words, r.owned = nil, 0
		}
	}
	return true, nil
}

// admit returns why a command of this size is dropped, or nil once it has the memory.
func (r *Reader) admit() error {
	switch {
	case int64(r.length) > r.limits.Value:
		return fmt.Errorf("%w: an argument has %d bytes", ErrTooLong, r.length)
	case r.size > r.limits.Command:
		return fmt.Errorf("%w: a command must not exceed %d bytes", ErrTooLong, r.limits.Command)
	case r.size <= SmallWord || r.size <= r.reserved || r.Reserve == nil:
		return nil
	}
	more := max(r.size-r.reserved, min(r.reserved, r.limits.Command-r.reserved)) // twice as much, to ask rarely
	r.reserved += more
	return r.Reserve(more)
}

// endWord reads the end of the line behind a word.
func (r *Reader) endWord() (complete bool, err error) {
	if !bytes.HasPrefix(r.buffer[r.at:], []byte("\r\n")) {
		return false, &ProtocolError{"a word is longer than was announced"}
	}
	r.at += 2
	r.missing--
	r.length, r.taken, r.long = -1, 0, nil
	return true, nil
}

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
	// SmallWord is the size up to which an argument may point into the Reader's buffer and needs no
	// memory reservation.
	SmallWord = 16 << 10
	// maxLine limits an inline command, as Redis does (PROTO_INLINE_MAX_SIZE).
	maxLine = 64 << 10
	// maxHeader limits an array or bulk header: a type byte, 20 digits and CRLF.
	maxHeader = 32
	// maxLength limits the declared length of an argument, as in Redis (proto-max-bulk-len). A shorter
	// argument that exceeds Limits.Value is read and discarded, so that the client gets an error reply.
	maxLength = 512 << 20
	// maxArgs limits the number of arguments, as Redis does.
	maxArgs = 1 << 20
	// argOverhead is the memory overhead of one argument.
	argOverhead = 32
	// These limits apply to unauthenticated clients, as in Redis.
	maxUnauthenticatedArgs   = 10
	maxUnauthenticatedLength = 16 << 10
)

// Limits bounds the size of a command. Larger commands are discarded.
type Limits struct {
	// Value limits a single argument, and Command all arguments of a command, in bytes.
	Value, Command int64
}

// ProtocolError reports malformed input. The start of the next command is unknown, so the caller must
// close the connection.
type ProtocolError struct {
	// Problem is the message for the client, worded as in Redis.
	Problem string
}

// Error implements error.
func (e *ProtocolError) Error() string { return "protocol error: " + e.Problem }

// Refusal reports why a command was read but discarded. The connection remains usable.
type Refusal struct {
	Err error
	// Command is the name of the command, truncated. It is empty if the name itself was dropped.
	Command string
}

// Error implements error.
func (r *Refusal) Error() string { return r.Err.Error() }

// Unwrap returns the cause.
func (r *Refusal) Unwrap() error { return r.Err }

// ErrTooLong is wrapped by the Refusal of a command that exceeds the Limits.
var ErrTooLong = errors.New("too long")

// Reader reads commands. It is not safe for concurrent use.
type Reader struct {
	// Stranger restricts the client to short commands. Set it until the client has authenticated.
	Stranger bool
	// LargeBatches makes Fill read more of a long pipeline at a time.
	LargeBatches bool
	// Reserve acquires n more bytes for the current command, or returns an error to reject it. The
	// caller releases the bytes when the command has finished or was rejected. Reserve may be nil.
	Reserve func(n int64) error

	src    io.Reader
	limits Limits
	buffer []byte // received bytes, of which buffer[at:] are not parsed yet
	at     int
	sizing bufferSizing

	// The command that is being read.
	missing   int      // arguments still to read, or 0 between commands
	args      [][]byte // arguments read so far
	owned     int      // the leading arguments that do not point into buffer
	size      int64    // the size of the arguments, including the current one
	reserved  int64
	rejection *Refusal // why the command is being discarded

	// The argument that is being read.
	length int    // -1 until its header has been read
	taken  int    // bytes already moved out of buffer
	long   []byte // those bytes, unless the command is being discarded
}

// NewReader returns a Reader that reads commands from src.
func NewReader(src io.Reader, limits Limits) *Reader {
	return &Reader{src: src, limits: limits, length: -1}
}

// HasBegun reports whether part of a command has been received.
func (r *Reader) HasBegun() bool { return r.missing > 0 || r.at < len(r.buffer) }

// Reserved returns the number of bytes reserved for the incomplete command.
func (r *Reader) Reserved() int64 { return r.reserved }

// Fill blocks until more input arrives. It invalidates the arguments that Next has returned, except
// those longer than SmallWord.
func (r *Reader) Fill() error {
	for ; r.owned < len(r.args); r.owned++ {
		if arg := &r.args[r.owned]; len(*arg) <= SmallWord {
			*arg = bytes.Clone(*arg)
		}
	}
	if free := r.long[len(r.long):cap(r.long)]; len(free) > 0 && r.at == len(r.buffer) {
		n, err := r.src.Read(free)
		r.long = r.long[:len(r.long)+n]
		r.taken += n
		return deferError(n > 0, err)
	}
	r.compact()
	n, err := r.src.Read(r.buffer[len(r.buffer):cap(r.buffer)])
	r.buffer = r.buffer[:len(r.buffer)+n]
	if n > 0 {
		r.sizing.observe(len(r.buffer), cap(r.buffer), r.LargeBatches)
	} else if len(r.buffer) == 0 { // the connection is idle
		releaseBuffer(r.buffer)
		r.buffer = nil
	}
	return deferError(n > 0, err)
}

// deferError defers an error that came with data. The next read returns the error again.
func deferError(hasRead bool, err error) error {
	if hasRead {
		return nil
	}
	return err
}

// compact moves the unparsed bytes to the start of a buffer of the size that the next read needs.
func (r *Reader) compact() {
	rest := r.buffer[r.at:]
	size := r.sizing.size()
	for size < len(rest)+minBuffer/2 { // a long argument or inline command
		size *= bufferStep
	}
	if old := r.buffer; size != cap(old) {
		r.buffer = append(newBuffer(size), rest...)
		releaseBuffer(old)
	} else {
		r.buffer = old[:copy(old, rest)]
	}
	r.at = 0
}

// Next returns the arguments of the next command, or nil if that command is incomplete.
// The error is a [*Refusal] or a [*ProtocolError].
func (r *Reader) Next() ([][]byte, error) {
	for r.missing == 0 {
		if r.at == len(r.buffer) {
			return nil, nil
		}
		if r.buffer[r.at] != '*' {
			args, complete, err := r.readLine()
			if !complete || err != nil || len(args) > 0 {
				return args, err
			}
			continue
		}
		if complete, err := r.readCount(); !complete || err != nil {
			return nil, err
		}
	}
	for r.missing > 0 {
		if complete, err := r.readArg(); !complete || err != nil {
			return nil, err
		}
	}
	args := r.args
	rejection := r.rejection
	r.args = nil
	r.owned = 0
	r.rejection = nil
	r.size = 0
	r.reserved = 0
	if rejection != nil {
		return nil, rejection
	}
	return args, nil
}

// readCount reads an array header. A count of 0 or less denotes an empty command.
func (r *Reader) readCount() (complete bool, err error) {
	count, complete, err := r.readNumber("invalid multibulk length", maxArgs)
	if !complete || err != nil {
		return false, err
	}
	if r.Stranger && count > maxUnauthenticatedArgs {
		return false, &ProtocolError{"unauthenticated multibulk length"}
	}
	r.missing = max(0, count)
	r.args = make([][]byte, 0, min(r.missing, 16+(len(r.buffer)-r.at)/8)) // The declared count is not trusted.
	return true, nil
}

// readNumber reads a header: a type byte followed by a number.
func (r *Reader) readNumber(problem string, limit int64) (number int, complete bool, err error) {
	rest := r.buffer[r.at:]
	end := 1
	for ; end < min(len(rest), 8) && rest[end]-'0' <= 9; end++ { // the usual form, which cannot overflow
		number = 10*number + int(rest[end]-'0')
	}
	if end > 1 && end+1 < len(rest) && rest[end] == '\r' && rest[end+1] == '\n' && int64(number) <= limit {
		r.at += end + 2
		return number, true, nil
	}
	line, _, complete := bytes.Cut(rest[:min(len(rest), maxHeader)], []byte("\r\n"))
	if !complete && len(line) < maxHeader {
		return 0, false, nil
	}
	n, err := strconv.ParseInt(string(line[1:]), 10, 64)
	if !complete || err != nil || n > limit {
		return 0, false, &ProtocolError{problem}
	}
	r.at += len(line) + 2
	return int(n), true, nil
}

// readArg consumes as much of the current argument as has been received.
func (r *Reader) readArg() (complete bool, err error) {
	if r.length < 0 {
		if complete, err := r.readLength(); !complete || err != nil {
			return false, err
		}
	}
	arrived := r.buffer[r.at:]
	if r.taken == 0 && r.rejection == nil && r.length+2 <= min(cap(r.buffer), maxBuffer) {
		if len(arrived) < r.length+2 {
			return false, nil
		}
		r.args = append(r.args, arrived[:r.length:r.length])
		r.at += r.length
		return r.endArg()
	}
	part := arrived[:min(len(arrived), r.length-r.taken)]
	r.at += len(part)
	r.taken += len(part)
	if r.rejection == nil {
		r.long = append(r.long, part...)
		if len(r.long) == cap(r.long) && r.taken < r.length {
			r.long = slices.Grow(r.long, min(max(3*len(r.long), SmallWord), r.length-r.taken))
		}
		r.long = r.long[:len(r.long):min(cap(r.long), r.length)] // Fill must not read past the argument.
	}
	if r.taken < r.length || len(r.buffer)-r.at < 2 {
		return false, nil
	}
	if r.rejection == nil {
		r.args = append(r.args, r.long)
	}
	return r.endArg()
}

// readLength reads a bulk header and checks the command against the limits.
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
	case r.Stranger && length > maxUnauthenticatedLength:
		return false, &ProtocolError{"unauthenticated bulk length"}
	}
	r.length = length
	r.size += int64(length) + argOverhead
	if r.rejection == nil {
		if err := r.admit(); err != nil {
			r.rejection = &Refusal{Err: err}
			if len(r.args) > 0 {
				r.rejection.Command = string(r.args[0][:min(len(r.args[0]), maxHeader)])
			}
			r.args = nil
			r.owned = 0
		}
	}
	return true, nil
}

// admit checks the size of the command so far and reserves memory for it.
func (r *Reader) admit() error {
	switch {
	case int64(r.length) > r.limits.Value:
		return fmt.Errorf("%w: an argument has %d bytes", ErrTooLong, r.length)
	case r.size > r.limits.Command:
		return fmt.Errorf("%w: a command must not exceed %d bytes", ErrTooLong, r.limits.Command)
	case r.size <= SmallWord || r.size <= r.reserved || r.Reserve == nil:
		return nil
	}
	more := max(r.size-r.reserved, min(r.reserved, r.limits.Command-r.reserved)) // Doubling keeps reservations rare.
	r.reserved += more
	return r.Reserve(more)
}

// endArg consumes the CRLF after an argument.
func (r *Reader) endArg() (complete bool, err error) {
	if !bytes.HasPrefix(r.buffer[r.at:], []byte("\r\n")) {
		return false, &ProtocolError{"bulk string is longer than its declared length"}
	}
	r.at += 2
	r.missing--
	r.length = -1
	r.taken = 0
	r.long = nil
	return true, nil
}

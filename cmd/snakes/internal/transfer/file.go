package transfer

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/cmd/snakes/internal/rdb"
	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/node/keyfile"
)

// dumpKind tells whether and how a file contains an RDB file.
type dumpKind int

const (
	noDump dumpKind = iota
	plainDump
	gzipDump
)

// detectDump examines the start of a file without consuming it.
func detectDump(in *bufio.Reader) dumpKind {
	start, _ := in.Peek(in.Size()) // the next read reports the error again
	kind := plainDump
	if compressed, err := gzip.NewReader(bytes.NewReader(start)); err == nil {
		kind = gzipDump
		start, _ = io.ReadAll(io.LimitReader(compressed, rdb.HeaderBytes+1)) // the input is incomplete
	}
	// An opcode follows the header, which distinguishes it from a variable such as REDIS6379_HOST.
	if !rdb.HasHeader(start) || len(start) > rdb.HeaderBytes && start[rdb.HeaderBytes] < 0x80 {
		return noDump
	}
	return kind
}

func isCompressedByValkey(in *bufio.Reader) bool {
	start, _ := in.Peek(4) // the next read reports the error again
	return string(start) == "VCS\x01"
}

// maxImport limits the part of a file that is kept in memory, which excludes large collections.
const maxImport = 1 << 30

// File is the open input of an import: an RDB file, or a text file or directory that package keyfile reads.
type File struct {
	Name string // for messages

	path     string
	kind     dumpKind
	in       io.Reader
	buffered *bufio.Reader // reads in from its start
	opened   *os.File      // nil for standard input
	unpacked *os.File      // the temporary copy of an RDB file, or nil
	spool    keyfile.Spool
	format   keyfile.Format
	text     *keyfile.Reader
}

// OpenFile opens path, or stdin if path is "-". format is that of a text file, or "auto" to detect it. The
// caller must close the result.
func OpenFile(ctx context.Context, path string, stdin io.Reader, format string) (_ *File, err error) {
	f := &File{Name: "standard input", path: path, in: stdin, format: keyfile.Format(format)}
	if path != "-" {
		if f.opened, err = os.Open(path); err != nil {
			return nil, err
		}
		f.in = f.opened
		f.Name = path
	}
	f.buffered = bufio.NewReader(f.in)
	if err := f.detectFormat(ctx); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// RejectFolder returns the error for the import of a directory without a prefix.
func RejectFolder(dir string) error {
	return cmp.Or(rejectAOFDirectory(dir), fmt.Errorf("%s is a directory; pass a file in it, such as dump.rdb, "+
		"or --prefix to store each of its files as a key", dir))
}

// OpenFolder reads the files of a directory for [Job.ImportText]. The caller must close the result.
func OpenFolder(ctx context.Context, dir string) (*File, error) {
	files, err := keyfile.ReadFolder(dir, maxImport, func(path string) error {
		if ctx.Err() != nil {
			return cli.ErrInterrupted
		}
		return rejectRedisFile(path)
	})
	if err != nil {
		return nil, fmt.Errorf("read the directory %s: %w", dir, err)
	}
	return &File{Name: dir, text: files}, nil
}

func (f *File) detectFormat(ctx context.Context) (err error) {
	f.kind, err = cli.Interruptible(ctx, func() (dumpKind, error) { return detectDump(f.buffered), nil })
	switch {
	case err != nil || f.IsDump() || f.format != "auto":
		return err
	case isAppendOnlyFile(f.path, f.buffered):
		return fmt.Errorf("%s is part of an append-only file, which snakes cannot replay; %s",
			f.Name, adviseReplay(f.path))
	case isCompressedByValkey(f.buffered):
		return fmt.Errorf("%s: %w", f.Name, explainDump(f.path,
			fmt.Errorf("%w, because Valkey has compressed it as a whole", rdb.ErrUnsupported)))
	case strings.HasSuffix(f.path, ".rdb"):
		return fmt.Errorf("%s is not an RDB file, because it lacks the header of Redis or Valkey; "+
			"download it again, or pass --format if it is a text file", f.Name)
	}
	f.format = keyfile.FormatOf(f.path)
	return nil
}

// Close closes the file and removes its temporary files. Errors do not affect the result of the import.
func (f *File) Close() {
	f.spool.Close()
	_ = f.opened.Close()
	if f.unpacked != nil {
		_ = f.unpacked.Close()
		_ = os.Remove(f.unpacked.Name())
	}
}

// IsDump reports whether f is an RDB file.
func (f *File) IsDump() bool { return f.kind != noDump }

// LoadText reads a text file for [Job.ImportText].
func (f *File) LoadText(ctx context.Context) (err error) {
	f.text, err = f.spool.Load(interruptibleReader{ctx, f.buffered}, f.format, maxImport)
	switch {
	case err == nil || errors.Is(err, cli.ErrInterrupted):
		return err
	case errors.Is(err, keyfile.ErrFormat):
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	return fmt.Errorf("read %s: %w", f.Name, err)
}

// LoadDump validates an RDB file. force accepts the base of an append-only file. The result is valid until Close.
func (f *File) LoadDump(ctx context.Context, force bool) (*redisimport.Dump, error) {
	file, err := f.seekable(ctx)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, fmt.Errorf("%s: the gzip file is truncated; download it again", f.Name)
	}
	if err != nil {
		return nil, fmt.Errorf("unpack %s into a temporary file: %w", f.Name, err)
	}
	dump, err := redisimport.CheckDump(ctx, file)
	if ctx.Err() != nil {
		return nil, cli.ErrInterrupted
	}
	if err == nil && !force {
		err = checkAOFBase(f.path, dump.IsAOFBase)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Name, explainDump(f.path, err))
	}
	return dump, nil
}

// seekable returns the dump in a form that can be read repeatedly. That needs a temporary file for
// a pipe or a compressed file.
func (f *File) seekable(ctx context.Context) (_ io.ReaderAt, err error) {
	if file, ok := f.in.(*os.File); ok && f.kind == plainDump {
		if _, err := file.Seek(0, io.SeekCurrent); err == nil {
			return file, nil
		}
	}
	var in io.Reader = f.buffered
	if f.kind == gzipDump {
		if in, err = gzip.NewReader(in); err != nil {
			return nil, err
		}
	}
	if f.unpacked, err = os.CreateTemp("", "snakes-import-*.rdb"); err != nil {
		return nil, err
	}
	_, err = cli.Interruptible(ctx, func() (int64, error) { return io.Copy(f.unpacked, in) })
	return f.unpacked, err
}

// interruptibleReader fails with errInterrupted when ctx is done, even during a read.
type interruptibleReader struct {
	ctx context.Context
	in  io.Reader
}

// Read implements io.Reader.
func (r interruptibleReader) Read(p []byte) (int, error) {
	data, err := cli.Interruptible(r.ctx, func() ([]byte, error) {
		own := make([]byte, min(len(p), 64<<10)) // an abandoned read must not write to p
		n, err := r.in.Read(own)
		return own[:n], err
	})
	if failed, ok := errors.AsType[*os.PathError](err); ok {
		err = failed.Err // the caller names the file
	}
	return copy(p, data), err
}

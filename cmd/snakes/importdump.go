package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/rdb"
	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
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

// dumpInput is an RDB file that has been opened.
type dumpInput struct {
	path     string
	name     string // for messages
	kind     dumpKind
	file     io.Reader
	buffered io.Reader // reads file from its start
}

// seekable returns the dump in a form that can be read repeatedly. That needs a temporary file for
// a pipe or a compressed file.
func (d dumpInput) seekable(ctx context.Context) (_ io.ReaderAt, cleanup func(), err error) {
	if file, ok := d.file.(*os.File); ok && d.kind == plainDump {
		if _, err := file.Seek(0, io.SeekCurrent); err == nil {
			return file, func() {}, nil
		}
	}
	in := d.buffered
	if d.kind == gzipDump {
		if in, err = gzip.NewReader(in); err != nil {
			return nil, nil, err
		}
	}
	file, err := os.CreateTemp("", "snakes-import-*.rdb")
	if err != nil {
		return nil, nil, err
	}
	cleanup = func() { // a leftover temporary file does not affect the result
		_ = file.Close()
		_ = os.Remove(file.Name())
	}
	if _, err := interruptible(ctx, func() (int64, error) { return io.Copy(file, in) }); err != nil {
		cleanup()
		return nil, nil, err
	}
	return file, cleanup, nil
}

// importDump copies the databases of an RDB file.
func (r *remoteCommands) importDump(cmd *cobra.Command, in dumpInput, options importOptions) error {
	if err := rejectUnusedFlags(cmd, "text files, but "+in.name+" is an RDB file", "format", "keep-slash"); err != nil {
		return err
	}
	file, cleanup, err := in.seekable(cmd.Context())
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%s: the gzip file is truncated; download it again", in.name)
	}
	if err != nil {
		return fmt.Errorf("unpack %s into a temporary file: %w", in.name, err)
	}
	defer cleanup()
	dump, err := redisimport.CheckDump(cmd.Context(), file)
	if cmd.Context().Err() != nil {
		return errInterrupted
	}
	if err == nil && !options.force {
		err = checkAOFBase(in.path, dump.IsAOFBase)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", in.name, explainDump(in.path, err))
	}
	out := r.newRedisReport("import", options)
	databases, err := selectDatabases(cmd, in.name, dump, out)
	if err != nil {
		return err
	}
	for _, note := range dump.Notes {
		out.note(note)
	}
	var copies []*databaseCopy
	for _, number := range databases {
		config := redisimport.Config{Dump: dump, Source: redisimport.Endpoint{Database: number}}
		copies = append(copies, &databaseCopy{name: fmt.Sprintf("database %d of %s", number, in.name), config: config})
	}
	return r.importDatabases(cmd, copies, out)
}

// selectDatabases returns the databases of a dump that the flags select, and reports the others.
func selectDatabases(cmd *cobra.Command, name string, dump *redisimport.Dump, out *redisReport) ([]int, error) {
	options := out.options
	all := slices.Sorted(maps.Keys(dump.Keys))
	switch isSelected := cmd.Flags().Changed("source-db"); {
	case len(all) == 0:
		out.note(name + " has no keys")
		return nil, nil
	case !isSelected && len(all) > 1 && cmd.Flags().Changed("db"):
		return nil, usageErrorf(cmd, "%s has the databases %v, so --db requires --source-db", name, all)
	case !isSelected:
		return all, nil
	case !slices.Contains(all, options.dumpDatabase):
		return nil, fmt.Errorf("%s has no keys in database %d, only in %v", name, options.dumpDatabase, all)
	}
	for _, number := range all {
		if number != options.dumpDatabase {
			out.note(fmt.Sprintf("database %d is not copied (keys: %d)", number, dump.Keys[number]))
		}
	}
	return []int{options.dumpDatabase}, nil
}

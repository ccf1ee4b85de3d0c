package transfer

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/internal/rdb"
	"github.com/protocol7/snakes/node/text"
)

// This file recognizes the files of Redis that an import cannot use, and explains how to get at their data.

// Since Redis 7.0, an append-only file is a directory with a manifest, a base file and incremental files.
var aofPart = regexp.MustCompile(`^(.+)\.(manifest|\d+\.base\.(rdb|aof)|\d+\.incr\.aof)$`)

const importFromServer = "and run 'snakes import redis://localhost:6380/0' for each database"

// adviseReplay explains how to import the append-only file that path is a part of.
func adviseReplay(path string) string {
	dir, name := filepath.Split(path)
	options := fmt.Sprintf("--dir %s --appendfilename %s", text.Quote(filepath.Clean(dir)), text.Quote(name))
	if parts := aofPart.FindStringSubmatch(name); parts != nil {
		dir, _ = filepath.Abs(dir) // it fails only without a working directory
		options = fmt.Sprintf("--dir %s --appenddirname %s --appendfilename %s",
			text.Quote(filepath.Dir(dir)), text.Quote(filepath.Base(dir)), text.Quote(parts[1]))
	} else if path == "-" || !strings.HasSuffix(name, ".aof") {
		options = "--dir DIRECTORY_WITH_APPENDONLYDIR"
	}
	return fmt.Sprintf("import from the URL of the server if it still runs. Otherwise start a temporary one, "+
		"preferably on a copy of the files, with \"redis-server --port 6380 --appendonly yes %s\", %s",
		options, importFromServer)
}

// explainDump adds a workaround to the error for an RDB file.
func explainDump(path string, err error) error {
	switch {
	case errors.Is(err, rdb.ErrAppendOnly):
		return fmt.Errorf("%w; %s", err, adviseReplay(path))
	case errors.Is(err, rdb.ErrSlotImport):
		return fmt.Errorf("%w, so it may have stale copies of that node's keys; wait until the migration has "+
			"finished, or cancel it with CLUSTER CANCELSLOTMIGRATIONS on the other node, and then save the file "+
			"again or import from the URL of the server", err)
	case errors.Is(err, rdb.ErrUnsupported):
		return fmt.Errorf("%w; load it into a temporary Redis or Valkey server of the release that wrote it, as in "+
			"'redis-server --port 6380 --dir DIRECTORY --dbfilename FILE', %s", err, importFromServer)
	}
	return err
}

// rejectRedisFile returns an error if path, which is in a directory to import, is a file of Redis.
func rejectRedisFile(path string) error {
	name := filepath.Base(path)
	isRedisFile := name == "appendonlydir" || slices.ContainsFunc([]string{".rdb", ".rdb.gz", ".aof", ".aof.manifest"},
		func(suffix string) bool { return strings.HasSuffix(name, suffix) })
	if !isRedisFile {
		return nil
	}
	return cmp.Or(rejectAOFDirectory(filepath.Dir(path)),
		fmt.Errorf("%s is a file of Redis; pass that file instead of its directory", text.Quote(path)))
}

// rejectAOFDirectory returns an error if path is, or directly contains, the directory of an append-only file.
func rejectAOFDirectory(path string) error {
	entries, _ := os.ReadDir(path) // the caller rejects an unreadable directory in any case
	for _, e := range entries {
		inner := filepath.Join(path, e.Name())
		switch {
		case strings.HasSuffix(e.Name(), ".manifest"):
			return fmt.Errorf("%s is the directory of an append-only file, which snakes cannot replay; %s",
				path, adviseReplay(inner))
		case e.Name() == "appendonlydir" && e.IsDir(): // the server's data directory
			return rejectAOFDirectory(inner)
		}
	}
	return nil
}

// isAppendOnlyFile reports whether a file that is not an RDB file is a manifest or has Redis commands.
func isAppendOnlyFile(path string, in *bufio.Reader) bool {
	start, _ := in.Peek(in.Size()) // the next read reports the error again
	return aofPart.MatchString(path) || strings.HasSuffix(path, ".aof") ||
		bytes.HasPrefix(start, []byte("*2\r\n$6\r\nSELECT\r\n"))
}

// checkAOFBase returns an error if an RDB file is the base of an append-only file, unless its directory shows
// that there are no later writes. A replica uses the snapshot of its primary as the base, so the name counts too.
func checkAOFBase(path string, isMarked bool) error {
	dir, name := filepath.Split(strings.TrimSuffix(path, ".gz"))
	parts := aofPart.FindStringSubmatch(name)
	if !isMarked && parts == nil || parts != nil && hasOnlyBase(dir, parts[1]+".manifest", name) {
		return nil
	}
	return fmt.Errorf("it is only the base of an append-only file, so it lacks later writes and may have keys "+
		"that were deleted; %s. To import it as it is, pass --force", adviseReplay(filepath.Join(dir, name)))
}

// hasOnlyBase reports whether a manifest lists base, and all its other current files are empty. Its lines have
// the form "file NAME seq NUMBER type TYPE".
func hasOnlyBase(dir, manifest, base string) (isListed bool) {
	text, _ := os.ReadFile(filepath.Join(dir, manifest)) // without it, later writes may exist
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0 || strings.HasPrefix(line, "#"):
		case len(fields) < 6 || fields[0] != "file":
			return false
		case fields[1] == base && fields[5] == "b":
			isListed = true
		case fields[5] != "h": // such files have been replaced
			if info, err := os.Stat(filepath.Join(dir, fields[1])); err != nil || info.Size() > 0 {
				return false
			}
		}
	}
	return isListed
}

package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
)

// maxImport limits the part of a file that is kept in memory, which excludes large collections.
const maxImport = 1 << 30

// importOptions are the flags of the command import.
type importOptions struct {
	format       choice
	prefix       string // prepended to each key
	ifAbsent     bool
	skipInvalid  bool
	keepSlash    bool
	dryRun       bool
	redis        redisOptions
	dumpDatabase int // the only database to import from an RDB file
}

func (r *remoteCommands) newImportCommand() *cobra.Command {
	options := importOptions{format: choice{"auto", append([]string{"auto"}, keyfile.Formats...)}}
	cmd := &cobra.Command{
		Use: "import FILE|URL|-", Short: "Import keys from Redis, RDB, JSON, YAML, CSV, .env, etcd or Consul",
		Long: `Stores all keys and values from FILE, or from standard input with "-". The supported formats are:

  json    the output of 'snakes export', one line per key: {"key":"greeting","value":"hello"},
          or an array of such objects
  etcd    the output of 'etcdctl get --prefix "" -w json'
  consul  the output of 'consul kv export' or 'consulate kv backup'
  tree    nested JSON or YAML: db: {host: a} becomes db/host
  env     a .env file with NAME=VALUE lines
  csv     a table with the columns key and value, and optionally ttl, as saved by a spreadsheet

The format is detected from the content or from the extensions .yaml, .yml, .env and .csv.
Otherwise, pass --format.

The whole file is validated before anything is written, and anything that is left out is reported.
It is safe to repeat an interrupted import. A leading slash is removed from each key, unless
'snakes export' has marked it as part of the name: /app/name in etcd becomes app/name, at
http://HOST:PORT/app/name. Keys with characters other than letters and digits require nodes that run
with --keys any.

With a URL of the form redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS, the
command copies the strings, hashes, sets, sorted sets and lists of a Redis, Valkey or snakes
database, with their TTLs. The password can also be in REDISCLI_AUTH. If FILE is an RDB file, such
as dump.rdb or dump.rdb.gz, the command copies all its databases in the same way. Neither requires
--keys any, but streams and large collections require an atomic database. Each key that is skipped
is listed, and the exit code is 1 if a key of a supported type could not be copied.

--timeout is an idle timeout for the transfer (default 30s).`,
		Example: "  snakes import settings.yaml --prefix app/\n" +
			"  etcdctl get --prefix \"\" -w json > keys.json\n" +
			"  snakes import keys.json\n" +
			"  consul kv export | snakes import - --if-absent\n" +
			"  snakes import dump.rdb\n" +
			"  snakes import redis://redis.example.com:6379/1",
		Args: options.checkArguments,
		RunE: func(cmd *cobra.Command, args []string) error {
			r.timeout = r.idleTimeout(cmd) // for each batch
			if isRedisSource(args[0]) {
				return r.importRedis(cmd, args[0], options)
			}
			return r.importFile(cmd, args[0], options)
		},
	}
	cmd.Flags().Var(&options.format, "format", "format of FILE; auto detects it")
	cmd.Flags().BoolVar(&options.ifAbsent, "if-absent", false, "skip keys that already exist")
	cmd.Flags().StringVar(&options.prefix, "prefix", "", "`TEXT` to prepend to each key, such as app/")
	cmd.Flags().BoolVar(&options.skipInvalid, "skip-invalid", false, "skip invalid keys instead of failing")
	cmd.Flags().BoolVar(&options.keepSlash, "keep-slash", false, "keep the leading slash of each key in FILE")
	cmd.Flags().BoolVar(&options.dryRun, "dry-run", false, "predict the result without writing anything")
	cmd.Flags().IntVar(&options.dumpDatabase, "source-database", 0,
		"`NUMBER` of the database to import from an RDB file (default: all)")
	options.redis.addFlags(cmd.Flags(), "source")
	return cmd
}

// checkArguments checks the argument, and that the flags apply to it. Its errors do not quote
// a URL, which may contain a password.
func (o *importOptions) checkArguments(cmd *cobra.Command, args []string) error {
	if len(args) > 1 && slices.ContainsFunc(args, redisimport.LooksLikeURL) {
		return usageErrorf(cmd, "import takes one FILE or URL; put quotes around a URL that contains spaces")
	}
	if err := checkArguments("FILE|URL|-")(cmd, args); err != nil {
		return err
	}
	if !isRedisSource(args[0]) {
		return rejectUnusedFlags(cmd, "an import from a Redis URL", o.redis.tlsFlags()...)
	}
	return rejectUnusedFlags(cmd, "an import from a file", "format", "keep-slash", "source-database")
}

// rejectUnusedFlags returns an error if one of the flags is set.
func rejectUnusedFlags(cmd *cobra.Command, appliesTo string, flags ...string) error {
	if i := slices.IndexFunc(flags, cmd.Flags().Changed); i >= 0 {
		return usageErrorf(cmd, "--%s only applies to %s", flags[i], appliesTo)
	}
	return nil
}

// isRedisSource reports whether the argument of import is a URL rather than the name of a file.
func isRedisSource(arg string) bool {
	_, err := os.Stat(arg)
	return err != nil && redisimport.LooksLikeURL(arg)
}

// importFile imports a file, or standard input if path is "-".
func (r *remoteCommands) importFile(cmd *cobra.Command, path string, options importOptions) error {
	in := r.stdin
	name := "standard input"
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		in = file
		name = path
	}
	buffered := bufio.NewReader(in)
	kind, err := interruptible(cmd.Context(), func() (dumpKind, error) { return detectDump(buffered), nil })
	switch {
	case err != nil:
		return err
	case kind != noDump:
		return r.importDump(cmd, dumpInput{name, kind, in, buffered}, options)
	case strings.HasSuffix(path, ".rdb") && options.format.value == "auto":
		return fmt.Errorf("%s is not an RDB file, because it lacks the header of Redis or Valkey; "+
			"download it again, or pass --format if it is a text file", name)
	}
	if err := cmp.Or(rejectUnusedFlags(cmd, "an import from a Redis URL or an RDB file", "database"),
		rejectUnusedFlags(cmd, "an import from an RDB file", "source-database")); err != nil {
		return err
	}
	format := keyfile.Format(options.format.value)
	if format == "auto" {
		format = keyfile.FormatOf(path)
	}
	return r.importText(cmd.Context(), buffered, name, format, options)
}

// importText imports a file in one of the formats of package keyfile.
func (r *remoteCommands) importText(
	ctx context.Context, in io.Reader, name string, format keyfile.Format, options importOptions,
) error {
	var spool keyfile.Spool
	defer spool.Close()
	file, err := spool.Load(interruptibleReader{ctx, in}, format, maxImport)
	switch {
	case errors.Is(err, errInterrupted):
		return err
	case errors.Is(err, keyfile.ErrFormat):
		return fmt.Errorf("%s: %w", name, err)
	case err != nil:
		return fmt.Errorf("read %s: %w", name, err)
	}
	i := &importer{remoteCommands: r, importOptions: options, file: file, fileName: name}
	if err := i.checkFile(); err != nil {
		return err
	}
	if !options.dryRun {
		return r.withClient(ctx, func(c *client.Client) error { return i.putKeys(ctx, c) })
	}
	err = r.withClient(ctx, func(c *client.Client) error { return i.predict(ctx, c) })
	// A file can also be validated on a machine without a cluster.
	if servers, _ := r.serversFlag(); len(servers) > 0 || !errors.Is(err, client.ErrUnreachable) {
		return err
	}
	fmt.Fprintf(r.stderr,
		"only the file was checked, because no node responded at %s; pass --server to check a cluster\n",
		client.DefaultServer)
	fmt.Fprintf(r.stderr, "would import %s\n", pluralize(i.keys, "key"))
	for _, database := range slices.Sorted(maps.Keys(i.largest)) {
		if e := i.largest[database]; e.Size() > node.DefaultMaxValue {
			fmt.Fprintf(r.stderr, "the value of %s has %d bytes, which exceeds the default --max-value of the nodes\n",
				printable(e.key), e.Size())
		}
	}
	return nil
}

// interruptibleReader fails with errInterrupted when ctx is done, even during a read.
type interruptibleReader struct {
	ctx context.Context
	in  io.Reader
}

// Read implements io.Reader.
func (r interruptibleReader) Read(p []byte) (int, error) {
	data, err := interruptible(r.ctx, func() ([]byte, error) {
		own := make([]byte, min(len(p), 64<<10)) // an abandoned read must not write to p
		n, err := r.in.Read(own)
		return own[:n], err
	})
	if failed, ok := errors.AsType[*os.PathError](err); ok {
		err = failed.Err // the caller names the file
	}
	return copy(p, data), err
}

package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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
	atomic       bool
	deleteStale  bool
	force        bool
	match        []string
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
database, with their expiry times. The password can also be in REDISCLI_AUTH. If FILE is an RDB file,
such as dump.rdb or dump.rdb.gz, the command copies all its databases in the same way. Neither
requires --keys any, but streams and large collections require an atomic database, which --atomic
creates. If a key of a supported type cannot be copied, the exit code is 1. The other keys of a server
are still copied, but nothing is written from a file unless you pass --skip-invalid.

The command reports how many keys only the target database has. --delete-stale deletes them after a
confirmation and a complete copy. --match restricts both the copy and the deletion.

--timeout is an idle timeout for the transfer (default 30s).`,
		Example: "  snakes import settings.yaml --prefix app/\n" +
			"  etcdctl get --prefix \"\" -w json > keys.json\n" +
			"  snakes import keys.json\n" +
			"  consul kv export | snakes import - --if-absent\n" +
			"  snakes import dump.rdb --atomic\n" +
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
	cmd.Flags().BoolVar(&options.atomic, "atomic", false, "make the target databases atomic, unless they already are")
	cmd.Flags().BoolVar(&options.force, "force", false,
		"import the base of an append-only file without its later writes")
	options.addCopyFlags(cmd.Flags())
	cmd.Flags().String("db", "", "`NUMBER` of the database in snakes (default: the same as in Redis)")
	cmd.Flags().IntVar(&options.dumpDatabase, "source-db", 0,
		"`NUMBER` of the database to import from an RDB file (default: all)")
	options.redis.addFlags(cmd.Flags(), "source")
	return cmd
}

// addCopyFlags adds the flags that import and export have in common.
func (o *importOptions) addCopyFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.dryRun, "dry-run", false, "predict the result without writing anything")
	f.BoolVar(&o.deleteStale, "delete-stale", false, "delete the keys that only the target database has")
	f.StringArrayVar(&o.match, "match", nil, "copy only the keys that match `PATTERN`, such as 'cache:*'; repeatable")
}

// checkPatterns rejects an empty pattern, which usually comes from an unset shell variable.
func (o *importOptions) checkPatterns(cmd *cobra.Command) error {
	if slices.Contains(o.match, "") {
		return usageErrorf(cmd, "--match is empty; check for an unset shell variable")
	}
	return nil
}

// checkArguments checks the argument, and that the flags apply to it. Its errors do not quote
// a URL, which may contain a password.
func (o *importOptions) checkArguments(cmd *cobra.Command, args []string) error {
	if len(args) > 1 && slices.ContainsFunc(args, redisimport.LooksLikeURL) {
		return usageErrorf(cmd, "import takes one FILE or URL; put quotes around a URL that contains spaces")
	}
	if err := cmp.Or(checkArguments("FILE|URL|-")(cmd, args), o.checkPatterns(cmd)); err != nil {
		return err
	}
	if !isRedisSource(args[0]) {
		return rejectUnusedFlags(cmd, "an import from a Redis URL", o.redis.tlsFlags()...)
	}
	return rejectUnusedFlags(cmd, "an import from a file", "format", "keep-slash", "source-db", "force")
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
		if err := rejectDirectory(path); err != nil {
			return err
		}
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
		return r.importDump(cmd, dumpInput{path, name, kind, in, buffered}, options)
	case options.format.value == "auto" && isAppendOnlyFile(path, buffered):
		return fmt.Errorf("%s is part of an append-only file, which snakes cannot replay; %s", name, adviseReplay(path))
	case strings.HasSuffix(path, ".rdb") && options.format.value == "auto":
		return fmt.Errorf("%s is not an RDB file, because it lacks the header of Redis or Valkey; "+
			"download it again, or pass --format if it is a text file", name)
	}
	if cmd.Flags().Changed("db") {
		return usageErrorf(cmd, "--db only applies to an import from a Redis URL or an RDB file; "+
			"a text file has full key names, to which --prefix NUMBER/ adds a database")
	}
	if err := cmp.Or(rejectUnusedFlags(cmd, "an import from a Redis URL or an RDB file", "delete-stale"),
		rejectUnusedFlags(cmd, "an import from an RDB file", "source-db", "force")); err != nil {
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
	i.patterns = redisimport.CompilePatterns(options.match)
	i.cluster = sync.OnceValues(func() (client.Members, error) { return r.requestMembers(ctx) })
	i.result.DryRun = options.dryRun
	return r.finishCopy(&i.result, i.run(ctx))
}

// run validates the file, and writes its keys or predicts the result.
func (i *importer) run(ctx context.Context) error {
	r := i.remoteCommands
	if err := i.checkFile(); err != nil {
		return err
	}
	for _, warning := range i.patterns.Warnings() {
		i.note("%s", warning)
	}
	if !i.dryRun {
		return r.withClient(ctx, func(c *client.Client) error { return i.putKeys(ctx, c) })
	}
	err := r.withClient(ctx, func(c *client.Client) error { return i.predict(ctx, c) })
	// A file can also be validated on a machine without a cluster.
	if servers, _ := r.serversFlag(); len(servers) > 0 || !errors.Is(err, client.ErrUnreachable) {
		return err
	}
	i.note("only the file was checked, because no node responded at %s; pass --server to check a cluster",
		client.DefaultServer)
	i.result.Copied = i.keys
	fmt.Fprintf(r.stderr, "would import %s\n", pluralize(i.keys, "key"))
	for _, e := range i.largestEntries() {
		if e.Size() > node.DefaultMaxValue {
			i.note("the value of %s has %d bytes, which exceeds the default --max-value of the nodes",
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

package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/cmd/snakes/internal/transfer"
	"github.com/protocol7/snakes/node/keyfile"
)

// importOptions are the flags of the command import.
type importOptions struct {
	transfer.Options
	format       choice
	force        bool
	redis        redisOptions
	dumpDatabase int // the only database to import from an RDB file
}

func (r *remoteCommands) newImportCommand() *cobra.Command {
	options := importOptions{format: choice{"auto", append([]string{"auto"}, keyfile.Formats...)}}
	cmd := &cobra.Command{
		Use:   "import FILE|DIRECTORY|URL|-",
		Short: "Import keys from Redis, RDB, JSON, YAML, CSV, .env, etcd, Consul or a directory",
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

With a DIRECTORY and --prefix, each file is stored unchanged under its relative path. Names that
start with a dot are skipped, and links are followed if they stay within the directory.

The import fails if it would lose or change data, such as a misspelt ttl, a lease of etcd, a module
type or the TTL of a hash field. It then writes nothing from a file, but still copies the other keys of
a server. --skip-invalid accepts the losses that the error lists.

It is safe to repeat an interrupted import. A leading slash is removed from each key, unless
'snakes export' has marked it as part of the name: /app/name in etcd becomes app/name, at
http://HOST:PORT/app/name.

With a URL of the form redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS, the
command copies the strings, hashes, sets, sorted sets and lists of a Redis, Valkey or snakes
database, with their expiry times. The password can also be in REDISCLI_AUTH. If FILE is an RDB file,
such as dump.rdb or dump.rdb.gz, the command copies all its databases in the same way. Missing
databases are created as for any Redis client.

In a text file, a key such as 2024/report, with a number above 15, creates its database only if the
file marks it or the value needs one. --atomic creates the databases of all numbers in the file.

With --prefix, a text file or a directory is compared with the keys under that prefix. Unchanged keys
are not written, and --dry-run lists the keys by name.

The command reports how many keys only the target database or the prefix has. --delete-stale deletes
them after a confirmation and a complete copy. --match restricts both the copy and the deletion. For
a text file or a directory, --delete-stale needs a --prefix that ends with / or :, and never deletes
locks, collections or keys with a TTL.

--timeout is an idle timeout for the transfer (default 30s).`,
		Example: "  snakes import settings.yaml --prefix app/\n" +
			"  snakes import config/ --prefix app/ --delete-stale --dry-run\n" +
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
	cmd.Flags().BoolVar(&options.IfAbsent, "if-absent", false, "skip keys that already exist")
	cmd.Flags().StringVar(&options.Prefix, "prefix", "", "`TEXT` to prepend to each key, such as app/")
	cmd.Flags().BoolVar(&options.SkipInvalid, "skip-invalid", false,
		"skip the keys and the parts of keys that snakes cannot store, instead of failing")
	cmd.Flags().BoolVar(&options.KeepSlash, "keep-slash", false, "keep the leading slash of each key in FILE")
	cmd.Flags().BoolVar(&options.CreateDatabases, "atomic", false, "create the missing target databases first")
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
	f.BoolVar(&o.DryRun, "dry-run", false, "predict the result without writing anything")
	f.BoolVar(&o.DeleteStale, "delete-stale", false, "delete the keys that only the target has")
	f.StringArrayVar(&o.Match, "match", nil, "copy only the keys that match `PATTERN`, such as 'cache:*'; repeatable")
}

// checkPatterns rejects an empty pattern, which usually comes from an unset shell variable.
func (o *importOptions) checkPatterns(cmd *cobra.Command) error {
	if slices.Contains(o.Match, "") {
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

// importRedis copies the Redis database at rawURL.
func (r *remoteCommands) importRedis(cmd *cobra.Command, rawURL string, options importOptions) error {
	source, target, err := r.resolveRedisURL(cmd, rawURL, options.redis)
	if err != nil {
		return err
	}
	databases := []transfer.Database{{Name: source.String(), Source: source, Target: target}}
	job := r.newJob(cmd, options)
	return r.runJob(cmd, job, func(c *transfer.Cluster) error {
		return job.ImportDatabases(cmd.Context(), c, databases)
	})
}

// importFile imports a file, or standard input if path is "-".
func (r *remoteCommands) importFile(cmd *cobra.Command, path string, options importOptions) error {
	ctx := cmd.Context()
	if info, err := os.Stat(path); err == nil && info.IsDir() && path != "-" {
		return r.importFolder(cmd, path, options)
	}
	file, err := transfer.OpenFile(ctx, path, r.stdin, options.format.value)
	if err != nil {
		return err
	}
	defer file.Close()
	if file.IsDump() {
		return r.importDump(cmd, file, options)
	}
	if err := options.checkTextFlags(cmd); err != nil {
		return err
	}
	if err := file.LoadText(ctx); err != nil {
		return err
	}
	job := r.newJob(cmd, options)
	return r.runJob(cmd, job, func(c *transfer.Cluster) error { return job.ImportText(ctx, c, file) })
}

// importFolder imports each file of a directory as a key.
func (r *remoteCommands) importFolder(cmd *cobra.Command, dir string, options importOptions) error {
	ctx := cmd.Context()
	if options.Prefix == "" {
		return transfer.RejectFolder(dir)
	}
	if err := cmp.Or(options.checkTextFlags(cmd), rejectUnusedFlags(cmd, "text files", "format")); err != nil {
		return err
	}
	folder, err := transfer.OpenFolder(ctx, dir)
	if err != nil {
		return err
	}
	defer folder.Close()
	job := r.newJob(cmd, options)
	return r.runJob(cmd, job, func(c *transfer.Cluster) error { return job.ImportText(ctx, c, folder) })
}

// checkTextFlags checks the flags for an import from a text file or a directory.
func (o *importOptions) checkTextFlags(cmd *cobra.Command) error {
	if cmd.Flags().Changed("db") {
		return usageErrorf(cmd, "--db only applies to an import from a Redis URL or an RDB file; "+
			"a text file has full key names, to which --prefix NUMBER/ adds a database")
	}
	if err := o.CheckStalePrefix(); err != nil && o.DeleteStale {
		return usageErrorf(cmd, "%v", err)
	}
	return rejectUnusedFlags(cmd, "an import from an RDB file", "source-db", "force")
}

// importDump copies the databases of an RDB file.
func (r *remoteCommands) importDump(cmd *cobra.Command, in *transfer.File, options importOptions) error {
	if err := rejectUnusedFlags(cmd, "text files, but "+in.Name+" is an RDB file", "format", "keep-slash"); err != nil {
		return err
	}
	ctx := cmd.Context()
	dump, err := in.LoadDump(ctx, options.force)
	if err != nil {
		return err
	}
	job := r.newJob(cmd, options)
	numbers, err := options.selectDatabases(cmd, in.Name, dump, job)
	if err != nil {
		return err
	}
	for _, omitted := range dump.Omitted {
		if cmd.Flags().Changed("source-db") || len(options.Match) > 0 { // the user has selected only keys
			job.Note(omitted)
		} else {
			job.Lose(omitted)
		}
	}
	var databases []transfer.Database
	for _, number := range numbers {
		db := transfer.Database{Name: fmt.Sprintf("database %d of %s", number, in.Name), Dump: dump}
		db.Source.Database = number
		if db.Target, err = databaseFor(cmd, number); err != nil {
			return err
		}
		databases = append(databases, db)
	}
	return r.runJob(cmd, job, func(c *transfer.Cluster) error { return job.ImportDatabases(ctx, c, databases) })
}

// selectDatabases returns the databases of a dump that the flags select, and reports the others.
func (o *importOptions) selectDatabases(
	cmd *cobra.Command, name string, dump *redisimport.Dump, job *transfer.Job,
) ([]int, error) {
	all := slices.Sorted(maps.Keys(dump.Keys))
	switch isSelected := cmd.Flags().Changed("source-db"); {
	case len(all) == 0:
		job.Note(name + " has no keys")
		return nil, nil
	case !isSelected && len(all) > 1 && cmd.Flags().Changed("db"):
		return nil, usageErrorf(cmd, "%s has the databases %v, so --db requires --source-db", name, all)
	case !isSelected:
		return all, nil
	case !slices.Contains(all, o.dumpDatabase):
		return nil, fmt.Errorf("%s has no keys in database %d, only in %v", name, o.dumpDatabase, all)
	}
	for _, number := range all {
		if number != o.dumpDatabase {
			job.Note(fmt.Sprintf("database %d is not copied (keys: %d)", number, dump.Keys[number]))
		}
	}
	return []int{o.dumpDatabase}, nil
}

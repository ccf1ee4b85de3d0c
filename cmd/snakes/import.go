package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
)

// maxImport is the size of the largest file that can be imported. The file is kept in memory.
const maxImport = 1 << 30

func (r *remoteCommands) newImportCommand() *cobra.Command {
	format := choice{"auto", append([]string{"auto"}, keyfile.Formats...)}
	var absent, dryRun bool
	options := importOptions{}
	cmd := &cobra.Command{
		Use: "import FILE|-", Short: "Import keys from JSON, YAML, CSV, .env, etcd or Consul",
		Long: `Stores all keys and values from FILE, or from standard input with "-". The supported formats are:

  json    the output of 'snakes export', one line per key: {"key":"greeting","value":"hello"}
  etcd    the output of 'etcdctl get --prefix "" -w json'
  consul  the output of 'consul kv export' or 'consulate kv backup'
  tree    nested JSON or YAML: db: {host: a} becomes db/host
  env     a .env file with NAME=VALUE lines
  csv     a table with the columns key and value, as saved by a spreadsheet

The format is detected from the content or from the extensions .yaml, .yml, .env and .csv. Otherwise, pass --format.

The whole file is validated before anything is written, and it is safe to repeat an interrupted import. A leading slash is
removed from each key: /app/name in etcd becomes app/name, at http://HOST:PORT/app/name. Keys with characters other than
letters and digits require nodes that run with --keys any.

--timeout is an idle timeout for the transfer (default 30s).`,
		Example: "  snakes import settings.yaml --prefix app/\n  etcdctl get --prefix \"\" -w json > keys.json\n  snakes import keys.json\n  consul kv export | snakes import - --if-absent",
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := r.readKeyFile(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if format.value == "auto" {
				format.value = string(keyfile.FormatOf(args[0]))
			}
			file, err := keyfile.NewReader(text, keyfile.Format(format.value))
			if err != nil {
				return err
			}
			r.timeout = r.idleTimeout(cmd) // for each batch
			i := &importer{remoteCommands: r, file: file, condition: client.Condition{Absent: absent}, importOptions: options}
			if err := i.checkFile(); err != nil {
				return err
			}
			if dryRun {
				fmt.Fprintf(r.stderr, "would import %s\n", pluralize(i.keys, "key"))
				if len(i.largest.Value) > node.DefaultMaxValue {
					fmt.Fprintf(r.stderr, "the value of %s has %d bytes, which exceeds the default --max-value of the nodes\n", printable(i.largest.Key), len(i.largest.Value))
				}
				return nil
			}
			return r.withClient(cmd.Context(), func(c *client.Client) error { return i.putKeys(cmd.Context(), c) })
		},
	}
	cmd.Flags().Var(&format, "format", "format of FILE; auto detects it")
	cmd.Flags().BoolVar(&absent, "if-absent", false, "skip keys that already exist")
	cmd.Flags().StringVar(&options.prefix, "prefix", "", "`TEXT` to prepend to each key, such as app/")
	cmd.Flags().BoolVar(&options.skipInvalid, "skip-invalid", false, "skip invalid keys instead of failing")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "validate the file without writing anything")
	return cmd
}

// readKeyFile returns the content of a file, or of standard input if its name is "-".
func (r *remoteCommands) readKeyFile(ctx context.Context, name string) ([]byte, error) {
	file, err := r.openBackup(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := readInput(ctx, file, file.name, maxImport)
	if errors.Is(err, client.ErrTooLarge) {
		err = fmt.Errorf("%w; split it into smaller files", err)
	}
	return text, err
}

// importOptions are the flags that change the keys.
type importOptions struct {
	prefix      string // put before each key
	skipInvalid bool   // leave out what cannot be a key
}

// importer is one run of the command import.
type importer struct {
	*remoteCommands
	importOptions
	file      *keyfile.Reader
	condition client.Condition

	keys         uint64 // in the file, without those that are left out
	special      string // one of them that only nodes with --keys any take; empty if there is none
	largest      keyfile.Entry
	put, skipped uint64
	progress     *progress
	started      time.Time
}

// entries yields the entries of the file with the prefix, and the keys under which they are stored. The
// error is that of reading the file, or wraps keyfile.ErrBadKey.
func (i *importer) entries(yield func(stored, error) bool) {
	for e, err := range i.file.Entries() {
		if err != nil {
			yield(stored{}, err)
			return
		}
		if i.prefix != "" {
			e.Key = i.prefix + strings.TrimPrefix(e.Key, "/")
		}
		s := stored{Entry: e}
		if !e.Folder {
			s.key, err = e.StoredKey()
		}
		if !yield(s, err) {
			return
		}
	}
}

// stored is an entry with the key that it gets.
type stored struct {
	keyfile.Entry
	key string
}

// checkFile reads the whole file. It returns an error if the file cannot be imported as a whole,
// and prints what of it will be lost.
func (i *importer) checkFile() error {
	spellings := make(map[string]string) // each key as the file spells it
	lost := make([]int, len(importLosses))
	var invalid []string // why, for each
	hasValues := false
	for e, err := range i.entries {
		switch {
		case errors.Is(err, keyfile.ErrBadKey):
			invalid = append(invalid, fmt.Sprintf("%.80q: %v", e.Key, err))
			continue
		case err != nil:
			return err
		}
		for n, loss := range importLosses {
			if loss.of(e.Entry) {
				lost[n]++
			}
		}
		if e.Folder {
			continue
		}
		if time.Until(e.Ends) > client.MaxTTL {
			return fmt.Errorf("nothing was written: %q expires in more than %d days", printable(e.Key), client.MaxTTL/(24*time.Hour))
		}
		if other, known := spellings[e.key]; known {
			return fmt.Errorf("nothing was written: %q and %q both map to the key %s", printable(other), printable(e.Key), e.key)
		}
		spellings[e.key] = e.Key
		hasValues = hasValues || len(e.Value) > 0
		i.count(e)
	}
	if !hasValues && i.file.Format == keyfile.Etcd && i.keys > 0 {
		return errors.New("nothing was written: no key in the file has a value; export it without --keys-only")
	}
	for n, loss := range importLosses {
		if lost[n] > 0 {
			fmt.Fprintf(i.stderr, "%d of the keys %s\n", lost[n], loss.text)
		}
	}
	return i.reportInvalid(invalid)
}

// count takes an entry that will be imported into account, unless it has expired.
func (i *importer) count(e stored) {
	if hasExpired(e.Entry) {
		return
	}
	i.keys++
	if strings.ContainsAny(e.key, "-._~:@/%") { // all that a key has besides letters and digits
		i.special = e.key
	}
	if i.largest.Key == "" || len(e.Value) > len(i.largest.Value) {
		i.largest = keyfile.Entry{Key: e.key, Value: e.Value}
	}
}

// reportInvalid names what cannot be a key. It returns an error unless the user has said to leave that
// out.
func (i *importer) reportInvalid(invalid []string) error {
	if len(invalid) == 0 {
		return nil
	}
	text := strings.Join(invalid, "\n")
	if i.skipInvalid {
		fmt.Fprintf(i.stderr, "skipped %s:\n%s\n", pluralize(len(invalid), "invalid key"), text)
		return nil
	}
	return fmt.Errorf("nothing was written; pass --skip-invalid to skip these invalid keys:\n%s", text)
}

// importLosses are what of a file is lost, and of which entries.
var importLosses = []struct {
	of   func(keyfile.Entry) bool
	text string
}{
	{func(e keyfile.Entry) bool { return strings.HasPrefix(e.Key, "/") && !e.Folder }, "start with a slash, which is removed"},
	{looksEscaped, "look URL-encoded (like a%20b) or have empty path segments; access them with --name in commands, or name= instead of key= in requests"},
	{func(e keyfile.Entry) bool { return e.Leased && !e.Folder }, "have a lease in etcd; the file has no expiry time, so they are imported without a TTL"},
	{func(e keyfile.Entry) bool { return e.Flagged && !e.Folder }, "have flags in Consul, which are not imported"},
	{func(e keyfile.Entry) bool { return e.Folder }, "are empty folders in Consul, which are skipped"},
	{hasExpired, "have expired since the export and are skipped"},
}

// looksEscaped reports whether commands take the name of an entry for that of another key, unless
// the user gives --name.
func looksEscaped(e keyfile.Entry) bool {
	key, err := e.StoredKey()
	return err == nil && !e.Folder && encodeKey(strings.TrimPrefix(e.Key, "/")) != key
}

func hasExpired(e keyfile.Entry) bool { return !e.Ends.IsZero() && time.Until(e.Ends) < client.MinTTL }

// checkNode returns an error if the node refuses keys or values like those of the file. Otherwise it
// would store the others, and not the rest.
func (i *importer) checkNode(ctx context.Context, c *client.Client) error {
	for _, e := range []keyfile.Entry{{Key: i.special}, i.largest} {
		if e.Key == "" {
			continue
		}
		limited, cancel := i.withTimeout(ctx)
		never := client.Condition{ETag: "none"} // no value has this ETag, so nothing is written
		_, err := c.PutIf(limited, e.Key, client.Value{Data: e.Value}, never, client.Default)
		cancel()
		switch {
		case errors.Is(err, client.ErrTooLarge):
			return fmt.Errorf("nothing was written: the value of %s has %d bytes; start the nodes with a larger --max-value: %w", e.Key, len(e.Value), err)
		case !errors.Is(err, client.ErrPrecondition):
			return fmt.Errorf("nothing was written: %w", err)
		}
	}
	return nil
}

// putKeys puts all keys, in batches, and prints how many.
func (i *importer) putKeys(ctx context.Context, c *client.Client) error {
	if err := i.checkNode(ctx, c); err != nil {
		return err
	}
	i.started, i.progress = time.Now(), newProgress(i.stderr, "import")
	defer i.progress.clear()
	var batch []client.Operation
	size := 0
	for e, err := range i.entries {
		switch {
		case i.skipInvalid && errors.Is(err, keyfile.ErrBadKey), err == nil && (e.Folder || hasExpired(e.Entry)):
			continue
		case err != nil:
			return err
		}
		value := client.Value{Data: e.Value, ContentType: e.Type}
		if !e.Ends.IsZero() {
			value.TTL = time.Until(e.Ends).Truncate(time.Second)
		}
		batch, size = append(batch, client.Operation{Method: http.MethodPut, Key: e.key, Value: value, Condition: i.condition}), size+len(e.Value)
		if len(batch) == client.MaxBatch || size > client.MaxBatchBytes {
			if err := i.putBatch(ctx, c, batch); err != nil {
				return err
			}
			batch, size = nil, 0
		}
	}
	if err := i.putBatch(ctx, c, batch); err != nil {
		return err
	}
	i.progress.clear()
	fmt.Fprintf(i.stderr, "imported %s\n", pluralize(i.put, "key"))
	if i.skipped > 0 {
		fmt.Fprintf(i.stderr, "skipped %s that already existed\n", pluralize(i.skipped, "key"))
	}
	return nil
}

func (i *importer) putBatch(ctx context.Context, c *client.Client, batch []client.Operation) error {
	limited, cancel := i.withTimeout(ctx)
	defer cancel()
	results, _ := c.Batch(limited, batch) // the error is also in the results
	var failure error
	for _, result := range results {
		switch {
		case result.Err == nil:
			i.put++
		case i.condition.Absent && errors.Is(result.Err, client.ErrPrecondition):
			i.skipped++
		case failure == nil:
			failure = result.Err
		}
	}
	done := float64(i.put + i.skipped)
	i.progress.showShare(done/float64(max(i.keys, 1)), done/max(time.Since(i.started).Seconds(), 0.001))
	if failure != nil && ctx.Err() != nil {
		failure = errInterrupted
	}
	if failure != nil { // keys of this batch may be written although no answer came
		return fmt.Errorf("at least %d of %s were imported; repeat the import for the rest: %w", i.put, pluralize(i.keys, "key"), failure)
	}
	return nil
}

package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
)

func (r *remoteCommands) newExportCommand() *cobra.Command {
	format := choice{string(keyfile.Lines), append([]string{string(keyfile.Etcdctl)}, keyfile.Formats...)}
	slash := false
	var level string
	var toRedis importOptions
	cmd := &cobra.Command{
		Use: "export [PREFIX|URL]", Short: "Export keys to Redis, as JSON, CSV or .env, or for etcd or Consul",
		Long: `Writes all keys, or those that start with PREFIX, and their values to standard output. --format is
one of:

  json     one line per key: {"key":"greeting","type":"text/plain; charset=utf-8","value":"hello"}
           Binary values use "base64" instead of "value", and "ends" is the expiry time.
           Only this format preserves TTLs, content types and the type of a collection.
  etcd     the output format of 'etcdctl get --prefix PREFIX -w json', which etcdctl cannot import
  etcdctl  a shell script that writes the keys to etcd: snakes export --format etcdctl | sh
  consul   input for 'consul kv import -'
  tree     nested JSON, without PREFIX: db/host becomes {"db":{"host":"a"}}
  env      variables for a shell or a .env file, without PREFIX: db/host becomes DB_HOST='a'
  csv      a table for spreadsheets, escaped so that no value is run as a formula

If the cluster has lost its majority, -r 1 exports what the node at --server has, which may be
incomplete. A token with a scope exports only the keys in that scope. Both cause a warning.

With a URL of the form redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS, the
command instead copies one database to a Redis or Valkey server, with all types and expiry times. It
replaces keys of the same name, and reports how many keys only that server has. --delete-stale deletes
those after a confirmation and a complete copy. The password can also be in REDISCLI_AUTH.

An export is not a snapshot: keys written while it runs may or may not be included. To back up a
cluster, use 'snakes backup'. --timeout is an idle timeout for the transfer (default 30s).`,
		Example: "  snakes export > keys.json\n  snakes export config/ --format consul | consul kv import -\n" +
			"  snakes export redis://redis.example.com:6379/1",
		Args: func(cmd *cobra.Command, args []string) error { return checkExportArguments(cmd, args, toRedis) },
		RunE: func(cmd *cobra.Command, args []string) error {
			if isRedisTarget(cmd, args) {
				return r.exportRedis(cmd, args[0], toRedis)
			}
			if slash && keyfile.Format(format.value) == keyfile.Consul {
				return usageErrorf(cmd,
					"--slash cannot be used with --format consul, because Consul rejects keys that start with a slash")
			}
			isLocal, err := parseSavedLevel(cmd, level)
			if err != nil {
				return err
			}
			buffered := bufio.NewWriterSize(r.stdout, 64<<10)
			e := &exporter{remoteCommands: r, out: keyfile.NewWriter(buffered, keyfile.Format(format.value))}
			e.patterns = redisimport.CompilePatterns(toRedis.match)
			prefix := r.selection.prefixIn(args)
			if isLocal {
				e.level = client.One
			}
			if slash {
				e.keyPrefix = "/"
			}
			if f := keyfile.Format(format.value); f == keyfile.Tree || f == keyfile.Env {
				e.trimPrefix = client.DecodeName(encodeKey(prefix))
			}
			e.isConsul = keyfile.Format(format.value) == keyfile.Consul
			err = r.withClient(cmd.Context(), func(c *client.Client) error {
				if err := e.findScope(cmd.Context(), c, prefix); err != nil {
					return err
				}
				return e.exportKeys(cmd.Context(), c, prefix, r.idleTimeout(cmd))
			})
			if err == nil {
				err = e.out.Close()
			}
			if flushErr := buffered.Flush(); err == nil && flushErr != nil {
				err = fmt.Errorf("write to standard output: %w", flushErr)
			}
			if err == nil {
				e.warnOfLosses()
			}
			if err == nil && len(e.omitted) > 0 {
				return fmt.Errorf("the export lacks large collections that kept changing or need a majority; "+
					"use 'snakes backup' for them: %s", strings.Join(e.omitted, ", "))
			}
			return err
		},
	}
	cmd.Flags().Var(&format, "format", "output format")
	cmd.Flags().BoolVar(&slash, "slash", false, "add a leading slash to each key, as is common in etcd")
	addSavedLevelFlag(cmd, &level)
	cmd.Flags().BoolVar(&toRedis.ifAbsent, "if-absent", false, "skip keys that already exist at URL")
	cmd.Flags().BoolVar(&toRedis.skipInvalid, "skip-invalid", false, "succeed even if keys cannot be copied to URL")
	cmd.Flags().String("db", "", "export only the Redis database with this `NUMBER` (default: all keys, "+
		"or the number in URL); none selects the keys without a number")
	toRedis.addCopyFlags(cmd.Flags())
	toRedis.redis.addFlags(cmd.Flags(), "target")
	return cmd
}

// exporter holds the state of one run of 'snakes export'.
type exporter struct {
	*remoteCommands
	out        *keyfile.Writer
	keyPrefix  string // written before each key
	trimPrefix string // removed from the start of each key
	isConsul   bool
	level      client.Level
	patterns   redisimport.Patterns

	scope   string   // the token's scope if it hides some of the requested keys, or else empty
	large   []string // keys whose values exceed Consul's limit
	omitted []string // keys of collections that could not be read
}

// findScope determines whether the token's scope hides keys that start with prefix. Nodes before
// release 1.3.0 do not report the scope.
func (x *exporter) findScope(ctx context.Context, c *client.Client, prefix string) error {
	if x.token == "" {
		return nil
	}
	limited, cancel := x.withTimeout(ctx)
	defer cancel()
	members, err := c.Members(limited)
	if err == nil && members.Access != nil && !strings.HasPrefix(encodeKey(prefix), members.Access.Prefix) {
		x.scope = members.Access.Prefix
	}
	return err
}

// exportKeys writes the keys that start with prefix. It fails if the transfer stalls for idle.
func (x *exporter) exportKeys(ctx context.Context, c *client.Client, prefix string, idle time.Duration) error {
	timer := newIdleTimer(ctx, idle)
	defer timer.stop()
	span := client.Span{Prefix: prefix, Limit: client.MaxPage, Values: true}
	for page, err := range c.Pages(timer.ctx, span, x.level) {
		if err != nil && x.level != client.One {
			err = suggestLocal(err)
		}
		if err != nil {
			return timer.explain(err)
		}
		timer.restart()
		for _, key := range page.Keys {
			if !x.selects(key) {
				continue
			}
			if key.Value == nil { // too large for a list
				err = x.exportLarge(c, key, timer)
			} else {
				err = x.writeKey(key)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// selects applies --db and --match. Patterns are relative to the database, if one is selected.
func (x *exporter) selects(key client.Key) bool {
	name := strings.TrimPrefix(wholeName(key), x.selection.prefix)
	return !x.selection.excludes(key.Key) && x.patterns.MayMatch(name)
}

func wholeName(key client.Key) string { return client.DecodeName(cmp.Or(key.LongKey, key.Key)) }

func (x *exporter) writeKey(key client.Key) error {
	if x.isConsul && len(key.Value.Data) > maxConsulValue {
		x.large = append(x.large, key.Key)
	}
	return x.out.Write(x.entryOf(key))
}

func (x *exporter) entryOf(key client.Key) keyfile.Entry {
	return keyfile.Entry{
		Key:       x.keyPrefix + trimName(wholeName(key), x.trimPrefix),
		KeepSlash: x.keyPrefix == "",
		Value:     key.Value.Data,
		Type:      key.Value.ContentType,
		ExpiresAt: key.Ends,
	}
}

// trimName removes prefix from name. For example, app/db/host becomes db/host with either app/ or
// app. If name equals prefix, its last segment is kept, because a setting needs a name.
func trimName(name, prefix string) string {
	switch {
	case prefix == "" || strings.HasSuffix(prefix, "/"):
		return strings.TrimPrefix(name, prefix)
	case name == prefix:
		return name[strings.LastIndexByte(name, '/')+1:]
	}
	return strings.TrimPrefix(strings.TrimPrefix(name, prefix), "/")
}

// maxConsulValue is the default of Consul's kv_max_value_size
// (https://developer.hashicorp.com/consul/docs/reference/agent/configuration-file/general).
const maxConsulValue = 512 << 10

const scopeWarning = "the export has only the keys that start with %s, because the token cannot read others"

// warnOfLosses warns about data that the export may lack, or that its format cannot represent.
func (x *exporter) warnOfLosses() {
	for _, warning := range x.patterns.Warnings() {
		fmt.Fprintln(x.stderr, warning)
	}
	if x.scope != "" {
		fmt.Fprintf(x.stderr, scopeWarning+"\n", printable(x.scope))
	}
	if x.level == client.One {
		fmt.Fprintln(x.stderr, "the export is possibly incomplete, because it was read from a single node with -r 1")
	}
	if len(x.large) > 0 {
		fmt.Fprintf(x.stderr, "Consul rejects values above 512 KiB unless you raise its kv_max_value_size: %s\n",
			strings.Join(x.large, ", "))
	}
	losses := x.out.Losses()
	for _, loss := range []struct {
		count int
		text  string
	}{
		{losses.TTLs, "values have a TTL, which this format cannot store, so they will not expire"},
		{
			losses.Collections,
			"values are hashes, sets, sorted sets or lists, which this format stores as JSON strings; " +
				"use --format json to preserve their type",
		},
		{losses.ContentTypes, "values have a content type, which this format cannot store"},
		{losses.Names, "keys are renamed, because they are not valid variable names"},
		{
			losses.Folders,
			"keys end with a slash and have an empty value, so an import treats them as folders and skips them",
		},
	} {
		if loss.count > 0 {
			fmt.Fprintf(x.stderr, "%d of the %s\n", loss.count, loss.text)
		}
	}
}

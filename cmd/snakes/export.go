package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
	"github.com/protocol7/snakes/node/web"
)

func (r *remoteCommands) newExportCommand() *cobra.Command {
	format := choice{string(keyfile.Lines), append([]string{string(keyfile.Etcdctl)}, keyfile.Formats...)}
	slash := false
	cmd := &cobra.Command{
		Use: "export [PREFIX]", Short: "Write keys and values as text for other programs",
		Long: `Writes the keys that begin with PREFIX, or all keys, with their values to standard output:

  json    a line for each key, {"key":"greeting","type":"text/plain; charset=utf-8","value":"hello"}; binary values are in
          "base64" instead of "value", and "ends" has the time at which a value expires
  etcd    as 'etcdctl get --prefix PREFIX -w json' writes them, which etcdctl itself cannot read
  etcdctl a shell script that puts them into etcd: snakes export --format etcdctl | sh
  consul  for 'consul kv import -'
  tree    settings in JSON, by level: db/host is {"db":{"host":"a"}}, without PREFIX
  env     variables for a shell or a .env file: db/host is DB_HOST='a', without PREFIX
  csv     a table for spreadsheets, in which no value is taken for a formula

Keys that are written meanwhile may be included or not. To save a cluster, use 'snakes backup'.
--timeout is how long the transfer may stand still, 30s by default.`,
		Example: "  snakes export > keys.json\n  snakes export config/ --format consul | consul kv import -",
		RunE: func(cmd *cobra.Command, args []string) error {
			if slash && keyfile.Format(format.value) == keyfile.Consul {
				return usageErrorf(cmd, "--slash is not for Consul, which takes no key that begins with a slash")
			}
			buffered := bufio.NewWriterSize(r.stdout, 64<<10)
			e := &exporter{remoteCommands: r, out: keyfile.NewWriter(buffered, keyfile.Format(format.value))}
			if slash {
				e.keyPrefix = "/"
			}
			if f := keyfile.Format(format.value); f == keyfile.Tree || f == keyfile.Env {
				e.leftOut = client.NameOf(encodeKey(strings.Join(args, "")))
			}
			e.isConsul = keyfile.Format(format.value) == keyfile.Consul
			err := r.withClient(cmd.Context(), func(c *client.Client) error {
				return e.exportKeys(cmd.Context(), c, strings.Join(args, ""), r.idleTimeout(cmd))
			})
			if err == nil {
				err = e.out.Close()
			}
			if flushErr := buffered.Flush(); err == nil && flushErr != nil {
				err = fmt.Errorf("write to standard output: %w", flushErr)
			}
			if err == nil && keyfile.Format(format.value) != keyfile.Lines {
				e.warnOfLosses()
			}
			return err
		},
	}
	cmd.Flags().Var(&format, "format", "format to write")
	cmd.Flags().BoolVar(&slash, "slash", false, "write a slash before each key, as most keys in etcd have")
	return cmd
}

// exporter is one run of the command export.
type exporter struct {
	*remoteCommands
	out       *keyfile.Writer
	keyPrefix string // written before each key
	leftOut   string // not written at the beginning of each key
	isConsul  bool

	expiring, typed int      // how many values expire, and how many have a content type other than text
	large           []string // keys whose values Consul does not take
}

// exportKeys writes the keys that begin with prefix. It fails if no key arrives for idle.
func (x *exporter) exportKeys(ctx context.Context, c *client.Client, prefix string, idle time.Duration) error {
	timer := newIdleTimer(ctx, idle)
	defer timer.stop()
	for page, err := range c.Pages(timer.ctx, client.Span{Prefix: prefix, Limit: client.MaxPage, Values: true}, client.Default) {
		if err != nil {
			return timer.explain(err)
		}
		timer.restart()
		for _, key := range page.Keys {
			if key.Value == nil { // too large for a list
				value, _, err := c.Get(timer.ctx, key.Key, client.Default)
				if errors.Is(err, client.ErrNotFound) { // deleted meanwhile
					continue
				}
				if err != nil {
					return timer.explain(err)
				}
				key.Value = &value
				timer.restart()
			}
			if err := x.writeKey(key); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *exporter) writeKey(key client.Key) error {
	name := trimName(client.NameOf(key.Key), x.leftOut)
	if x.isConsul && len(key.Value.Data) > maxConsulValue {
		x.large = append(x.large, key.Key)
	}
	if !key.Ends.IsZero() {
		x.expiring++
	}
	if key.Value.ContentType != web.PlainText {
		x.typed++
	}
	return x.out.Write(keyfile.Entry{Key: x.keyPrefix + name, Value: key.Value.Data, Type: key.Value.ContentType, Ends: key.Ends})
}

// trimName returns a name without prefix: app/db/host is db/host, by both app/ and app. A name that is
// the whole prefix keeps its last part, because a setting needs a name.
func trimName(name, prefix string) string {
	switch {
	case prefix == "" || strings.HasSuffix(prefix, "/"):
		return strings.TrimPrefix(name, prefix)
	case name == prefix:
		return name[strings.LastIndexByte(name, '/')+1:]
	}
	return strings.TrimPrefix(strings.TrimPrefix(name, prefix), "/")
}

// maxConsulValue is the largest value that Consul takes, unless its kv_max_value_size is higher
// (https://developer.hashicorp.com/consul/docs/reference/agent/configuration-file/general).
const maxConsulValue = 512 << 10

// warnOfLosses prints what the formats of other programs cannot express.
func (x *exporter) warnOfLosses() {
	if len(x.large) > 0 {
		fmt.Fprintf(x.stderr, "Consul refuses values above 512 KiB, unless its kv_max_value_size is higher: %s\n", strings.Join(x.large, ", "))
	}
	if x.expiring > 0 {
		fmt.Fprintf(x.stderr, "%d of the values expire; the format cannot express that, so they would stay forever\n", x.expiring)
	}
	if x.typed > 0 {
		fmt.Fprintf(x.stderr, "%d of the values have a content type, which the format cannot express\n", x.typed)
	}
}

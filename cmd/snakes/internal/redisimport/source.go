package redisimport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/protocol7/snakes/node/client/redis"
)

// connectSource connects to the source and selects its database.
func connectSource(ctx context.Context, e Endpoint, timeout time.Duration) (*conn, error) {
	c, err := dial(ctx, e, timeout)
	if err != nil || e.Database == 0 { // proxies and Redis Cluster may lack SELECT
		return c, err
	}
	if _, err := c.do("SELECT", strconv.Itoa(e.Database)); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// explainConnection adds the likely remedy to an error from the first commands on the source.
func explainConnection(e Endpoint, err error) error {
	rejection, _ := errors.AsType[redis.ServerError](err)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, isNotTLS := errors.AsType[tls.RecordHeaderError](err)
	operation, _ := errors.AsType[*net.OpError](err)
	isClosed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	advice := ""
	switch {
	case rejection.Code() == "NOAUTH":
		advice = "put the password in the URL, as in redis://:PASSWORD@HOST, or in REDISCLI_AUTH"
	case isUntrusted:
		advice = "use the host name in the certificate, and pass --source-cacert FILE if it has a private CA"
	case operation != nil && operation.Op == "dial":
	case e.TLS == nil && (isClosed || errors.Is(err, redis.ErrProtocol)):
		advice = "if the server requires TLS, use rediss://"
	case e.TLS != nil && (isNotTLS || errors.Is(err, context.DeadlineExceeded)):
		advice = "if the server does not use TLS, use redis://"
	case e.TLS != nil && (isClosed || operation != nil && operation.Op == "remote error"):
		advice = "if the server requires a client certificate, pass --source-cert and --source-key"
	}
	if advice != "" {
		advice = "; " + advice
	}
	// The error is not wrapped, because the command would add advice that applies only to nodes.
	return fmt.Errorf("connect to %s: %v%s", e, err, advice)
}

// inspectSource returns the number of keys in the database, or 0 if it is unknown, and notes on
// data that a copy leaves out.
func inspectSource(c *conn, database int) (keys int64, notes []string, err error) {
	info, err := c.do("INFO")
	rejection, isRejected := errors.AsType[redis.ServerError](err)
	switch {
	case isRejected && (rejection.Code() == "NOPERM" || rejection.Contains("unknown command")):
		return 0, []string{
			"the source does not allow INFO, so other databases, " +
				"other cluster shards and TTLs on hash fields cannot be reported; they are not copied",
		}, nil
	case err != nil:
		return 0, nil, err
	}
	for line := range strings.Lines(strings.Join(info, "")) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch number, err := strconv.Atoi(strings.TrimPrefix(name, "db")); {
		case name == "cluster_enabled" && value == "1":
			notes = append(notes, "the source is one node of a Redis Cluster, and only its keys are copied; "+
				"repeat the import for each primary")
		case err != nil:
		case number != database:
			notes = append(notes, fmt.Sprintf("database %d is not copied (keys: %d); "+
				"to copy it, repeat the import with /%d in the URL", number, infoField(value, "keys"), number))
		default:
			keys = infoField(value, "keys")
			// Redis and Valkey have different names for the number of hashes with field TTLs.
			hashes := cmp.Or(infoField(value, "subexpiry"), infoField(value, "keys_with_volatile_items"))
			if hashes > 0 {
				notes = append(notes, fmt.Sprintf("%d of the hashes have TTLs on fields, "+
					"which snakes does not support; the fields are copied and do not expire", hashes))
			}
		}
	}
	return keys, notes, nil
}

// infoField returns a number from a list such as "keys=2,expires=1", or 0 if it is missing.
func infoField(list, name string) int64 {
	for field := range strings.SplitSeq(list, ",") {
		if text, found := strings.CutPrefix(field, name+"="); found {
			n, _ := strconv.ParseInt(text, 10, 64) // an invalid number counts as missing
			return n
		}
	}
	return 0
}

package transfer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
)

// This file checks and prepares the target of an import, for all sources and for dry and real runs.

var errPlainKeys = errors.New("the import does not convert them")

// checkEmpty fails with errPlainKeys if a missing database has keys under its prefix. Other clients may own them.
func (c *Cluster) checkEmpty(ctx context.Context, number int) error {
	for span := (client.Span{Prefix: fmt.Sprintf("%d/", number)}); ; {
		page, err := c.fetchPage(ctx, span)
		if len(page.Keys) > 0 {
			return fmt.Errorf("there are plain keys under %d/, and %w; run 'snakes db create %[1]d' first", number,
				errPlainKeys)
		}
		if span.After = page.Next; err != nil || page.Next == "" {
			return err
		}
	}
}

// createMissing creates databases, or predicts that in a dry run. It is the first step that changes the target.
func (j *Job) createMissing(ctx context.Context, c *Cluster, numbers []int) (err error) {
	for _, number := range numbers {
		if j.options.DryRun {
			err = j.predictCreation(ctx, c, number)
		} else {
			err = c.CreateDatabase(ctx, number)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// probe sends a write of size bytes whose condition always fails, and returns any other error. The
// client does not repeat a conditional write that a server may have received. This one has no effect,
// so probe tries every server.
func (c *Cluster) probe(ctx context.Context, key string, size int64) error {
	if size > backup.MaxValue { // the highest --max-value
		return client.ErrTooLarge
	}
	value := client.Value{Data: make([]byte, size)}
	never := client.Condition{ETag: "none"} // no value has this ETag
	for untried := len(c.Client.Servers()) - 1; ; untried-- {
		limited, cancel := cli.WithTimeout(ctx, c.Timeout)
		_, err := c.Client.PutIf(limited, key, value, never, client.Default)
		cancel()
		if errors.Is(err, client.ErrPrecondition) {
			return nil
		}
		if err == nil {
			return fmt.Errorf("the server ignored If-Match in a test write to %s; check that key and your proxy", key)
		}
		if !errors.Is(err, client.ErrUnreachable) || untried <= 0 || ctx.Err() != nil {
			return err
		}
	}
}

// probeName returns the error with which the nodes would reject a new key like key. It sends a read,
// which creates no database. A rejection names key instead of the one that was sent.
func (c *Cluster) probeName(ctx context.Context, key string) error {
	unused := unusedKeyLike(key)
	ctx, cancel := cli.WithTimeout(ctx, c.Timeout)
	defer cancel()
	_, _, err := c.Client.Get(ctx, unused, client.Default)
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		e.Detail = strings.ReplaceAll(e.Detail, unused, key)
		e.Body = []byte(strings.ReplaceAll(string(e.Body), unused, key))
		return fmt.Errorf("%s: %w", key, e)
	}
	return err
}

// unusedKeyLike returns a key that does not exist and starts like key. Nodes return
// any key that already exists, so a key from the file would prove nothing.
func unusedKeyLike(key string) string {
	key = key[:min(len(key), 200)]
	if escape := strings.LastIndexByte(key, '%'); escape >= 0 && escape > len(key)-3 {
		key = key[:escape]
	}
	return key + "~" + rand.Text()[:10]
}

package redisimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

const (
	// writers is the number of connections to the cluster. A connection has one transaction in
	// flight at a time, so throughput for collections is this number divided by the write latency.
	// More writes in flight also make the nodes' batches larger, which saves CPU time.
	writers = 256
	// batchKeys and batchBytes limit a pipeline of strings.
	batchKeys  = 64
	batchBytes = 256 << 10
	// bufferBytes limits the values that have been read and not yet written. A larger value is
	// buffered alone.
	bufferBytes = 8 << 20
	// itemOverhead is the memory that an item of a value needs in addition to its bytes.
	itemOverhead = 32
)

// Config describes a copy.
type Config struct {
	Source Endpoint
	// Targets are the nodes of the cluster, in the order of failover. There must be at least one.
	Targets []Endpoint
	// Prefix is prepended to each key.
	Prefix string
	// IfAbsent keeps the keys that exist in the cluster.
	IfAbsent bool
	// Predict, if not nil, is called instead of writing a key, with its name in the source and the
	// size of its stored value. It reports whether the key would be written. An error stops the copy.
	Predict func(name string, size int64) (isWritten bool, err error)
	// Timeout limits the wait for a reply, and the retries of a write. Zero means no limit.
	Timeout time.Duration
	// OnSkip is called for each key that is unsupported or has failed, from several goroutines.
	OnSkip func(name, reason string)
}

// Copier is a copy that is ready to run.
type Copier struct {
	// Keys is the number of keys in the source at the start, or 0 if that is unknown.
	Keys int64
	// Notes describe data in the source that is not copied, apart from individual keys.
	Notes []string

	config   Config
	source   *conn
	maxValue int64
	node     int // the index of the target that responded
	tally    *tally
}

// Open connects to the source and checks the cluster. The caller must call Close. Cancelling ctx
// closes the connection.
func Open(ctx context.Context, config Config) (_ *Copier, err error) {
	c := &Copier{config: config, tally: &tally{onSkip: config.OnSkip}}
	c.source, err = dial(ctx, config.Source, config.Timeout)
	if err != nil {
		return nil, explainConnection(config.Source, err)
	}
	err = c.prepareSource()
	if err == nil {
		err = c.checkTarget(ctx)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *Copier) checkTarget(ctx context.Context) error {
	w := c.newWriter()
	defer w.close()
	err := w.connect(ctx)
	if err == nil {
		c.maxValue, err = w.readMaxValue()
	}
	if err != nil {
		return explainTarget(err)
	}
	c.node = w.node
	// Database 0 of a node contains all other databases, so the scan would find its own copies.
	from := c.config.Source.Database
	to := c.config.Targets[w.node].Database
	if w.conn.socket.RemoteAddr().String() == c.source.socket.RemoteAddr().String() && (from == to || from == 0) {
		return errors.New("the source is the node at --server, and contains the target database; " +
			"pass the URL of the Redis server")
	}
	return nil
}

func (c *Copier) newWriter() *writer { return &writer{Config: &c.config, tally: c.tally, node: c.node} }

// Close closes the connection to the source.
func (c *Copier) Close() { c.source.close() }

// Counts returns the results so far. It may be called while Run runs.
func (c *Copier) Counts() Counts { return c.tally.snapshot() }

// batch is the records for one write, and their share of bufferBytes.
type batch struct {
	records []*record
	bytes   int64
}

func (b *batch) add(r *record) {
	b.records = append(b.records, r)
	b.bytes = min(b.bytes+int64(len(r.name)+itemOverhead*len(r.items))+r.size, bufferBytes)
}

// Run copies all keys. It may be called once.
func (c *Copier) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, c.Close)() // stops the scan if a writer fails
	batches := make(chan batch)
	buffer := semaphore.NewWeighted(bufferBytes)
	for range writers {
		group.Go(func() error {
			w := c.newWriter()
			defer w.close()
			for b := range batches {
				if err := w.store(ctx, b.records); err != nil {
					return err
				}
				buffer.Release(b.bytes)
			}
			return nil
		})
	}
	group.Go(func() error {
		defer close(batches)
		return c.scan(func(b batch) error {
			if err := buffer.Acquire(ctx, b.bytes); err != nil {
				return err
			}
			select {
			case batches <- b:
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		})
	})
	return group.Wait()
}

// scan reads the source and calls submit with each batch.
func (c *Copier) scan(submit func(batch) error) error {
	var pending batch // of strings
	flush := func(b *batch) error {
		full := *b
		*b = batch{}
		return submit(full)
	}
	var rejected error // by Predict
	s := scanner{conn: c.source, maxValue: c.maxValue, tally: c.tally, emit: func(r *record) error {
		if c.config.Predict != nil {
			isWritten, err := c.config.Predict(r.name, r.size)
			rejected = err
			if isWritten {
				return outcome{result: resultCopied}
			}
			return cmp.Or[error](err, outcome{result: resultExisting})
		}
		b := &pending
		if !r.isString() {
			b = new(batch)
		}
		b.add(r)
		if r.isString() && len(b.records) < batchKeys && b.bytes < batchBytes {
			return nil
		}
		return flush(b)
	}}
	if err := s.run(); err != nil {
		return cmp.Or(rejected, fmt.Errorf("read from %s: %w", c.config.Source, err))
	}
	if len(pending.records) > 0 {
		return flush(&pending)
	}
	return nil
}

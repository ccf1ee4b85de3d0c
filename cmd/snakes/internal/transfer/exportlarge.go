package transfer

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
)

// downloadAttempts is how often an export reads a collection that changes during the transfer.
const downloadAttempts = 5

// exportLarge writes a key whose value was not in the listing. A collection that cannot be read
// consistently is added to x.omitted, so that the other keys are still exported.
func (x *exporter) exportLarge(c *client.Client, key client.Key, timer *cli.IdleTimer) (err error) {
	for range downloadAttempts {
		if err = x.download(c, key, timer); !errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
	}
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), x.Level == client.One && errors.Is(err, client.ErrQuorum):
		x.omitted = append(x.omitted, key.Key)
	case err != nil && !errors.Is(err, client.ErrNotFound): // it may have been deleted meanwhile
		return timer.Explain(err)
	}
	return nil
}

// download writes a key once all of its value has arrived.
func (x *exporter) download(c *client.Client, key client.Key, timer *cli.IdleTimer) error {
	buffer := &valueBuffer{timer: timer}
	defer buffer.close()
	defer timer.Restart()
	value, _, err := c.Download(timer.Context, key.Key, x.Level, buffer)
	if err != nil {
		return err
	}
	timer.Pause()
	key.Value = &value
	if buffer.file == nil {
		value.Data = buffer.start.Bytes()
		return x.writeKey(key)
	}
	if x.Format == keyfile.Consul {
		x.large = append(x.large, key.Key)
	}
	if _, err := buffer.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return x.out.WriteFrom(x.entryOf(key), io.MultiReader(&buffer.start, buffer.file))
}

// valueBuffer keeps the start of a value in memory, and the rest in a temporary file.
type valueBuffer struct {
	timer *cli.IdleTimer
	start bytes.Buffer
	file  *os.File
}

// Write implements io.Writer.
func (b *valueBuffer) Write(data []byte) (_ int, err error) {
	const maxInMemory = 8 << 20
	b.timer.Restart()
	if b.file == nil && b.start.Len()+len(data) <= maxInMemory {
		return b.start.Write(data)
	}
	if b.file == nil {
		if b.file, err = os.CreateTemp("", "snakes-export-"); err != nil {
			return 0, fmt.Errorf("a large value needs a temporary file (set TMPDIR): %w", err)
		}
	}
	return b.file.Write(data)
}

func (b *valueBuffer) close() {
	if b.file != nil { // errors do not affect the export
		_ = b.file.Close()
		_ = os.Remove(b.file.Name())
	}
}

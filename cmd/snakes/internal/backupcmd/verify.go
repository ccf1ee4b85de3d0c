package backupcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
)

// Verify reads a whole backup and prints its summary. It returns an error if the backup is corrupt or incomplete.
func (r *Runner) Verify(ctx context.Context, source Source) error {
	in, err := r.openBackup(ctx, source, nil)
	if err != nil {
		return err
	}
	defer in.Close()
	summary, err := r.verifyBackup(ctx, in, source.Scope)
	if err != nil {
		return err
	}
	if in.hasUnusedIdentity() {
		return fmt.Errorf("%s is intact but not encrypted, so --identity was not tested; "+
			"check --backup-recipient on all nodes", in.name)
	}
	err = r.printSummary(summary)
	if !r.JSON {
		fmt.Fprint(r.Stderr, summary.formatGroups())
	}
	return cmp.Or(err, summary.checkComplete())
}

var errCompressed = errors.New("the file is compressed; pass it as <(gunzip -c FILE)")

// verifyBackup reads and verifies the whole backup, and then rewinds file if it is seekable. It
// fails if the backup has no record in scope.
func (r *Runner) verifyBackup(
	ctx context.Context, file *backupFile, scope backup.Scope,
) (backupSummary, error) {
	reader := &transferReader{Reader: file, progress: cli.NewProgress(r.Stderr, "verify"), size: file.size}
	summary, err := cli.Interruptible(ctx, func() (s backupSummary, err error) {
		buffered := bufio.NewReader(reader)
		// Detect gzip (RFC 1952). If Peek fails, Verify reports the same error.
		if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" {
			return s, errCompressed
		}
		return summarizeBackup(buffered, scope)
	})
	if errors.Is(err, cli.ErrInterrupted) {
		return backupSummary{}, err
	}
	reader.progress.Clear()
	if err != nil {
		return summary, fmt.Errorf("%s: %w", file.name, err)
	}
	if err := summary.checkScope(file.name, scope); err != nil {
		return summary, err
	}
	if file.seeker != nil {
		_, err = file.seeker.Seek(0, io.SeekStart)
	}
	return summary, err
}

package api

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/clientconn"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/internal/requestlog"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

const (
	// writeBufferSize is the buffer size for sending backups and batch results.
	writeBufferSize = 64 << 10
	// restoreRecords and restoreBytes limit one batch of a restore, like one page of a pull.
	restoreRecords = replication.DefaultPageRecords
	restoreBytes   = replication.DefaultPageBytes
)

// getBackup streams all records. If it fails midway, it aborts the connection, so that the backup
// has no trailer.
func (a *API) getBackup(w *web.Response, r *http.Request, _ arguments) error {
	began := time.Now().UTC()
	from, receipt, err := a.Coordinator.Backup(r.Context())
	w.SetAcks(receipt)
	if err != nil {
		return err
	}
	s := a.Cluster.Snapshot()
	self, _ := s.Member(a.Self)
	header := backup.Header{
		Cluster: s.Cluster, ClusterID: s.ClusterID, Node: a.Name(), NodeID: a.Self, Release: self.Version, Time: began,
	}
	filename := fmt.Sprintf("%s-%s.backup", s.Cluster, began.Format("20060102T150405Z"))
	w.Header().Set("Content-Disposition", `attachment; filename="`+filename+`"`)
	w.StartStreaming(backup.ContentType)
	if r.Method == http.MethodHead {
		return nil
	}
	out := w.Writer()
	if err := a.writeBackup(r.Context(), out, header, from); err != nil {
		if out.Err == nil {
			a.Log.Error("backup aborted", "request_id", w.ID, "error", err)
		}
		w.Err = err
		panic(http.ErrAbortHandler) // the client must not mistake the backup for a complete one
	}
	out.ClearDeadline()
	return nil
}

func (a *API) writeBackup(ctx context.Context, to io.Writer, header backup.Header, from *replication.Backup) error {
	buffered := bufio.NewWriterSize(to, writeBufferSize)
	out, err := backup.NewWriter(buffered, header, from.Seen())
	if err != nil {
		return err
	}
	for record, err := range from.Records(ctx) {
		if err == nil {
			record.Ends = a.ToWall(record.Ends)
			err = out.Write(record)
		}
		if err != nil {
			return err
		}
	}
	if _, err := out.Close(from.Collected()); err != nil {
		return err
	}
	return buffered.Flush()
}

// restoreBackup restores the backup in the request body as it arrives. Each frame is verified
// before it is written, so a backup that is corrupt near its end is restored in part.
func (a *API) restoreBackup(w *web.Response, r *http.Request, args arguments) error {
	options := replication.RestoreOptions{DryRun: args.hasAny("dry-run"), AsNew: args.hasAny("as-new")}
	// Reject only multipart forms, and accept any other content type.
	if mediaType, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); rejectMultipart(mediaType) != nil {
		return errkind.Errorf(errkind.ErrUnsupported,
			"The body is a multipart form, as sent by curl -F. Send the backup file as the raw body: "+
				"curl --data-binary @FILE URL")
	}
	restore, err := a.Coordinator.Restore(r.Context(), options)
	if err != nil {
		return err
	}
	w.Quiet = true
	in := w.Reader(r)
	from, err := backup.NewReader(in)
	if err == nil {
		err = a.applyBackup(r.Context(), from, in, restore)
	}
	counts := restore.Counts()
	switch {
	case err == nil:
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrFormat):
		return errkind.Errorf(errkind.ErrBadBackup, "%v. %s", err, describeCounts(options, counts))
	case errors.Is(in.Err, os.ErrDeadlineExceeded):
		return errkind.Errorf(errkind.ErrTimeout,
			"The upload timed out: neither %d more bytes nor the end of the backup arrived within %v. %s",
			clientconn.ProgressBytes, clientconn.ProgressTime, describeCounts(options, counts))
	case in.Err != nil:
		return errkind.Errorf(errkind.ErrBadHeader, "The request body was truncated. %s",
			describeCounts(options, counts))
	default:
		return err
	}
	in.ClearDeadline()
	header := from.Header()
	trailer := from.Trailer()
	fields := []any{
		"cluster", header.Cluster, "time", header.Time, "written", counts.Written, "present", counts.Present,
		"newer", counts.Newer, "forgotten", counts.Purged, "skipped", counts.Skipped,
		"dry_run", options.DryRun, "as_new", options.AsNew,
	}
	a.EventLog.Info("backup restored", requestlog.AppendTokenName(fields, w.Grant)...)
	return w.Send(http.StatusOK, "application/json", web.EncodeLine(client.Restored{
		Cluster:   header.Cluster,
		Node:      header.Node,
		Time:      header.Time,
		Keys:      trailer.Keys,
		Deletions: trailer.Deletions,
		Bytes:     trailer.Bytes,
		Written:   counts.Written,
		Present:   counts.Present,
		Newer:     counts.Newer,
		Forgotten: counts.Purged,
		Skipped:   counts.Skipped,
		DryRun:    options.DryRun,
		AsNew:     options.AsNew,
	}))
}

// describeCounts returns a sentence about the records that a failed restore has already written.
func describeCounts(options replication.RestoreOptions, counts replication.Restored) string {
	if options.DryRun || counts.Written == 0 {
		return "Nothing was written."
	}
	return fmt.Sprintf("Before the error, %s written; nothing needs to be undone.",
		verdict.Count(int(counts.Written), "record was", "records were"))
}

// applyBackup restores the records of from in batches. It reads the next batch only after the
// previous one is written, so the client cannot send faster than the members can write.
func (a *API) applyBackup(ctx context.Context, from *backup.Reader, in *web.BodyReader, to *replication.Restore) error {
	var batch []replication.Record
	bytes := 0
	for {
		record, err := from.Next()
		size := len(record.Key) + len(record.ContentType) + len(record.Value)
		isEnd := errors.Is(err, io.EOF)
		if err != nil && !isEnd {
			return err
		}
		if len(batch) > 0 && (isEnd || len(batch) == restoreRecords || bytes+size > restoreBytes) {
			if err := to.Apply(ctx, batch); err != nil {
				return err
			}
			in.ResetDeadline()
			batch = nil // not reused, because a slow replica may still be reading it
			bytes = 0
		}
		if isEnd {
			return to.Finish(from.Seen(), from.Collected())
		}
		record.Ends = a.FromWall(record.Ends)
		batch = append(batch, record)
		bytes += size
	}
}

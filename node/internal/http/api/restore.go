package api

import (
	"errors"
	"mime"
	"net/http"
	"os"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/service/restore"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// restoreBackup restores the backup in the request body as it arrives.
func (a *API) restoreBackup(w *web.Response, r *http.Request, args arguments) error {
	options, err := a.parseRestoreOptions(args)
	if err != nil {
		return err
	}
	// Reject only multipart forms, and accept any other content type.
	if mediaType, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); rejectMultipart(mediaType) != nil {
		return errkind.Errorf(errkind.ErrUnsupported,
			"The body is a multipart form, as sent by curl -F. Send the backup file as the raw body: "+
				"curl --data-binary @FILE URL")
	}
	options.Author = a.authorOf(w, r)
	restorer, err := restore.Begin(r.Context(), a.restoreTarget(), options)
	if err != nil {
		return err
	}
	w.Quiet = true
	in := w.Reader(r)
	report := w.ProgressReporter(r)
	onProgress := func() {
		in.ResetDeadline()
		report() // the network may have buffered the whole upload, so the client sees no other progress
	}
	if err := restorer.Run(r.Context(), in, onProgress); err != nil {
		effect, areDatabasesClosed := restorer.DescribeFailure()
		if areDatabasesClosed {
			a.EventLog.Error("restore interrupted", "effect", effect)
		}
		return explainRestoreError(err, in.Err, effect)
	}
	in.ClearDeadline()
	restored, err := restorer.Finish(r.Context())
	if err != nil {
		return err
	}
	a.recordRestore(w, restored, options.Scope)
	return w.SendJSON(http.StatusOK, restored)
}

func (a *API) restoreTarget() restore.Target {
	return restore.Target{
		Cluster:     a.Cluster,
		Coordinator: a.Coordinator,
		Store:       a.Config.Store,
		Databases:   a.Databases,
		Tokens:      a.Tokens,
		History:     a.History,
		FromWall:    a.FromWall,
	}
}

func (a *API) parseRestoreOptions(args arguments) (o restore.Options, err error) {
	mode, hasTokens := args.lookup("tokens")
	o = restore.Options{
		DryRun:     args.hasAny("dry-run"),
		AsNew:      args.hasAny("as-new"),
		Replace:    args.hasAny("replace"),
		HTTPOnly:   args.hasAny("http-only"),
		Tokens:     hasTokens,
		OnlyTokens: mode == "only",
	}
	if o.Scope, err = parseBackupScope(args); err != nil {
		return o, err
	}
	if o.Into, err = parseInto(args, o.Scope); err != nil {
		return o, err
	}
	switch {
	case !hasTokens:
		return o, nil
	case mode != "1" && mode != "only":
		return o, errkind.Errorf(errkind.ErrBadParameter, "tokens must be 1 or only, not %q.", errkind.Truncate(mode))
	case args.hasAny("into"):
		return o, errkind.Errorf(errkind.ErrBadParameter,
			"tokens cannot be combined with into, because a token keeps its database.")
	}
	return o, a.Tokens.CheckAvailable()
}

// parseInto returns the number under which the database of scope is restored, or head.None.
func parseInto(args arguments, scope backup.Scope) (int, error) {
	text, present := args.lookup("into")
	if !present {
		return head.None, nil
	}
	into, isValid := token.ParseDatabase(text)
	if !isValid || !scope.DatabaseZero && dbnumber.Of(scope.Prefix) == head.None {
		return 0, errkind.Errorf(errkind.ErrBadParameter,
			"into needs db, and must be a number from 0 to %d.", token.MaxDatabase)
	}
	return into, nil
}

// explainRestoreError returns the error for the client of a restore that has failed with err. readErr is the error
// of the request body, if any, and effect describes what the restore has left behind.
func explainRestoreError(err, readErr error, effect string) error {
	switch {
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrFormat):
		return errkind.Errorf(errkind.ErrBadBackup, "%v. %s", err, effect)
	case errors.Is(readErr, os.ErrDeadlineExceeded):
		return errkind.Errorf(errkind.ErrTimeout,
			"The upload timed out: neither %d more bytes nor the end of the backup arrived within %v. %s",
			clientconn.ProgressBytes, clientconn.ProgressTime, effect)
	case readErr != nil:
		return errkind.Errorf(errkind.ErrBadHeader, "The request body was truncated. %s", effect)
	}
	return err
}

// recordRestore logs a finished restore, and reports it to the backup tracker.
func (a *API) recordRestore(w *web.Response, r client.Restored, scope backup.Scope) {
	fields := []any{
		"cluster", r.Cluster, "time", r.Time, "written", r.Written, "present", r.Present,
		"newer", r.Newer, "forgotten", r.Forgotten, "skipped", r.Skipped,
		"dry_run", r.DryRun, "as_new", r.AsNew,
	}
	if !scope.IsAll() { // the prefix is not logged, because tokens without access to it can read events
		fields = append(fields, "partial", true)
	}
	if len(r.Replaced) > 0 {
		fields = append(fields, "atomic_databases", r.Replaced, "deleted", r.Deleted)
	}
	fields = requestlog.AppendTokenName(fields, w.Grant)
	if r.DryRun {
		a.EventLog.Info("dry run of a restore finished; nothing was written", fields...)
		return
	}
	for _, t := range r.Tokens {
		a.logTokenChange(w, "token restored", t)
	}
	if a.Backups != nil && r.Written > 0 {
		a.Backups.RecordRestore()
	}
	a.EventLog.Info("backup restored", fields...)
}

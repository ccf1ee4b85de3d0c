package api

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

var databaseRoutes = []Route{
	{
		Name:        "listDatabases",
		Path:        "/-/databases",
		Methods:     getMethods,
		Role:        token.Monitor,
		Summary:     "list the databases",
		Description: "A scoped token sees only the databases that are entirely within its scope.",
		Query:       []Parameter{pretty},
		Responses:   okResponse("the databases", jsonOf(client.DatabaseList{})),
		Errors:      []string{"quorum", "not-ready"},
		serve:       (*API).listDatabases,
	},
	{
		Name:        "createDatabase",
		Path:        "/-/databases/{number}",
		Methods:     []string{http.MethodPut},
		Role:        token.Admin,
		Summary:     "create a database from 0 to 9999, and convert the keys under its prefix",
		Description: "Succeeds if it exists already. A conversion fails with 409 if a member is down.",
		Query: []Parameter{
			{
				Name:        "atomic",
				Description: "has no effect, and must be `true` if it is present",
				Schema:      schema{"type": "boolean"},
			},
			{
				Name: "redelivery",
				Description: "the popped elements that return if their reply is lost: `jobs` (the default), `all` or " +
					"`off`; if omitted, an existing database keeps its setting",
				Schema: schema{"type": "string", "enum": slices.Sorted(maps.Keys(redeliverySettings))},
			},
			{
				Name:        "redeliver",
				Description: "`true` means `redelivery=all`, and `false` means `redelivery=off`",
				Schema:      schema{"type": "boolean"},
			},
			flagParameter("copy", "`1` creates database 0 with a copy of the keys without a number"),
			flagParameter("force", "`1` creates database 0 even if Redis clients of an earlier release lose sight of "+
				"the keys without a number; with `copy`, only of each `x` for which `0/x` exists"),
		},
		Responses: okResponse("the database", jsonOf(client.Database{})),
		Errors:    []string{"conflict", "shared-keys", "needs-force", "quorum", "not-ready"},
		serve:     (*API).createDatabase,
	},
	{
		Name:        "dropDatabase",
		Path:        "/-/databases/{number}",
		Methods:     []string{http.MethodDelete},
		Role:        token.Admin,
		Summary:     "delete a database",
		Description: "Without `force`, it fails with 409 if the database has keys.",
		Query:       []Parameter{flagParameter("force", "`1` also deletes its keys")},
		Responses:   emptyResponse("the database is deleted, and its next use creates it again"),
		Errors:      []string{"not-found", "conflict", "quorum", "not-ready"},
		serve:       (*API).dropDatabase,
	},
	{
		Name:        "checkDatabase",
		Path:        "/-/check/{number}",
		Methods:     []string{http.MethodPost},
		Role:        token.Admin,
		Summary:     "check the key count and the pages of a database",
		Description: "See [Damaged databases](../emergencies.md#damaged-databases).",
		Query: []Parameter{
			flagParameter("repair",
				"`1` corrects the count, deletes unused pages and rebuilds an unreadable metadata record"),
		},
		Responses: okResponse("the findings", jsonOf(client.DatabaseCheck{})),
		Errors:    []string{"not-found", "conflict", "quorum", "not-ready"},
		serve:     (*API).checkDatabase,

		isCancellable: true, // each of its repairs is one transaction
	},
	{
		Name:      "acceptDatabase",
		Path:      "/-/accept/{number}",
		Methods:   []string{http.MethodPost},
		Role:      token.Admin,
		Summary:   "accept the current content of a suspect database",
		Responses: emptyResponse("the database is not suspect"),
		Errors:    []string{"not-found", "conflict", "quorum", "not-ready"},
		serve:     (*API).acceptDatabase,
	},
}

func (a *API) listDatabases(w *web.Response, r *http.Request, _ arguments) error {
	list := client.DatabaseList{Databases: []client.Database{}}
	if a.Databases.Catalogue != nil {
		a.Databases.Catalogue.AwaitListed(r.Context())
		ctx, err := replication.NextStep(r.Context())
		if err != nil {
			return err
		}
		all, err := a.Databases.Catalogue.List(ctx)
		if err != nil {
			return fmt.Errorf("list databases: %w", err)
		}
		for _, info := range all {
			if dbhealth.IsVisible(w.Grant, info.Number) {
				list.Databases = append(list.Databases, describeDatabase(info))
			}
		}
		list.Databases = addHealth(list.Databases, RestrictView(a.Status.View(), w.Grant).DatabaseHealth)
	}
	return w.SendJSON(http.StatusOK, list)
}

// addHealth adds this node's warnings and its pending databases to the committed states of the databases.
func addHealth(databases []client.Database, all []dbhealth.Record) []client.Database {
	byNumber := func(d client.Database, number int) int { return d.Number - number }
	for _, health := range all {
		switch i, found := slices.BinarySearchFunc(databases, health.Number, byNumber); {
		case !found && health.State == dbhealth.Pending:
			pending := client.Database{Number: health.Number, State: health.State, Health: &health}
			databases = slices.Insert(databases, i, pending)
		case found && len(health.Warnings) > 0:
			databases[i].Health = &health
		}
	}
	return databases
}

// describeDatabase returns a database as clients see it.
func describeDatabase(info admin.Info) client.Database {
	return client.Database{
		Number:     info.Number,
		State:      string(info.State),
		Redelivery: redeliveryOf(info.Settings),
		Redeliver:  info.Redeliver,
		Keys:       info.Keys,
		Held:       info.Held,
		Suspect:    info.Suspect,
	}
}

// redeliverySettings has the settings for each value of the parameter redelivery.
var redeliverySettings = map[string]head.Settings{
	client.RedeliverJobs:    {},
	client.RedeliverAll:     {Redeliver: true},
	client.RedeliverNothing: {NoRedelivery: true},
}

func redeliveryOf(s head.Settings) string {
	switch {
	case s.Redeliver:
		return client.RedeliverAll
	case s.NoRedelivery:
		return client.RedeliverNothing
	}
	return client.RedeliverJobs
}

// parseSettings returns the settings of a database, which are the defaults if the request has none.
func (args arguments) parseSettings() (head.Settings, error) {
	name, hasName := args.lookup("redelivery")
	settings, isKnown := redeliverySettings[name]
	switch {
	case hasName && args.hasAny("redeliver"):
		return settings, errkind.Errorf(errkind.ErrBadParameter, "Pass either redelivery or redeliver.")
	case hasName && !isKnown:
		return settings, errkind.Errorf(errkind.ErrBadParameter,
			"redelivery must be jobs, all or off, not %q.", errkind.Truncate(name))
	case args.hasAny("redeliver"):
		isOn, err := args.parseBool("redeliver")
		return head.Settings{Redeliver: isOn, NoRedelivery: !isOn}, err
	}
	return settings, nil
}

func (a *API) createDatabase(w *web.Response, r *http.Request, args arguments) error {
	if isAtomic, err := args.parseBool("atomic"); err != nil || !isAtomic && args.hasAny("atomic") {
		return errkind.Errorf(errkind.ErrBadParameter, "Every database is atomic. Omit the parameter atomic.")
	}
	settings, err := args.parseSettings()
	if err != nil {
		return err
	}
	number, err := a.parseDatabasePath(r)
	if err != nil {
		return err
	}
	if err := a.Databases.Catalogue.CheckSettings(settings); err != nil {
		return err
	}
	fields := requestlog.AppendTokenName([]any{"database", number, "redelivery", redeliveryOf(settings)}, w.Grant)
	var isNew bool
	switch force := args.hasAny("force"); {
	case !args.hasAny("copy"):
		isNew, err = a.Databases.Catalogue.Convert(r.Context(), number, settings, number == 0 && force)
	case number == 0:
		isNew, err = a.Databases.Catalogue.CopyZero(r.Context(), settings, force)
	default:
		return errkind.Errorf(errkind.ErrBadParameter, "copy applies only to database 0.")
	}
	if err != nil {
		return fmt.Errorf("create database: %w", err)
	}
	if isNew {
		a.EventLog.Info("database created", fields...)
	}
	ctx, err := replication.NextStep(r.Context())
	if err != nil {
		return err
	}
	info, err := a.Databases.Catalogue.Info(ctx, number)
	if err != nil {
		return fmt.Errorf("read database: %w", err)
	}
	if args.hasAny("redelivery", "redeliver") && info.Settings != settings {
		if err := a.Databases.Engine.Configure(ctx, number, settings); err != nil {
			return fmt.Errorf("configure database: %w", err)
		}
		info.Settings = settings
		a.EventLog.Info("database changed", fields...)
	}
	database := describeDatabase(info)
	if args.hasAny("copy") {
		database.Warning = strings.Join(a.describeUncopied(), "\n")
	}
	return w.SendJSON(http.StatusOK, database)
}

// describeUncopied returns a sentence for each reason why Redis clients may miss keys after the copy into database 0.
func (a *API) describeUncopied() []string {
	var numbers []int
	for number := 1; number <= token.MaxDatabase; number++ { // its database need not exist
		if a.Store.Usage(head.Prefix(number)).Keys > 0 {
			numbers = append(numbers, number)
		}
	}
	warnings := a.Databases.Catalogue.DescribeUncopied(numbers)
	var labels []string
	for _, grant := range a.Tokens.Grants() {
		if grant.Prefix != "" && dbnumber.Of(grant.Prefix) == head.None {
			labels = append(labels, grant.Label())
		}
	}
	if labels != nil {
		slices.Sort(labels)
		warnings = append(warnings, fmt.Sprintf("These tokens have only a prefix, so Redis clients cannot use them "+
			"in database 0: %s. Replace them with tokens that also have db=0.",
			strings.Join(slices.Compact(labels), ", ")))
	}
	return warnings
}

func (a *API) dropDatabase(w *web.Response, r *http.Request, args arguments) error {
	number, err := a.parseDatabasePath(r)
	if err != nil {
		return err
	}
	force := args.hasAny("force")
	if err := a.Databases.Catalogue.Drop(r.Context(), number, force); err != nil {
		return fmt.Errorf("drop database: %w", err)
	}
	fields := []any{"database", number, "force", force}
	a.EventLog.Info("database dropped", requestlog.AppendTokenName(fields, w.Grant)...)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (a *API) checkDatabase(w *web.Response, r *http.Request, args arguments) error {
	number, err := a.parseDatabasePath(r)
	if err != nil {
		return err
	}
	repair := args.hasAny("repair")
	report, err := a.Databases.Recovery.Check(r.Context(), number, repair)
	if err != nil {
		return fmt.Errorf("check database: %w", err)
	}
	result := client.DatabaseCheck{
		Number:      number,
		Suspect:     a.Databases.Recovery.IsSuspect(number),
		Keys:        report.Keys,
		CountedKeys: report.CountedKeys,
		Pages:       report.Pages,
		UnusedPages: report.UnusedPages,
		CorruptKeys: report.CorruptKeys,
		Corrupt:     []client.CorruptKey{},
		HeadRebuilt: report.IsHeadRebuilt,
		Repaired:    repair,
	}
	for _, key := range report.Corrupt {
		result.Corrupt = append(result.Corrupt, client.CorruptKey(key))
	}
	fields := []any{"database", number, "repair", repair, "corrupt_keys", report.CorruptKeys}
	a.EventLog.Info("database checked", requestlog.AppendTokenName(fields, w.Grant)...)
	return w.SendJSON(http.StatusOK, result)
}

func (a *API) acceptDatabase(w *web.Response, r *http.Request, _ arguments) error {
	number, err := a.parseDatabasePath(r)
	if err != nil {
		return err
	}
	wasSuspect, err := a.Databases.Recovery.Accept(r.Context(), number)
	if err != nil {
		return fmt.Errorf("accept database: %w", err)
	}
	if wasSuspect {
		a.EventLog.Info("suspect database accepted", requestlog.AppendTokenName([]any{"database", number}, w.Grant)...)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (a *API) parseDatabasePath(r *http.Request) (int, error) {
	_, text, _ := strings.Cut(strings.TrimPrefix(web.Path(r), "/-/"), "/")
	number, isValid := token.ParseDatabase(text)
	switch {
	case !isValid:
		return 0, errkind.Errorf(errkind.ErrBadParameter,
			"The number of a database must be from 0 to %d, not %q.", token.MaxDatabase, errkind.Truncate(text))
	case a.Databases.Catalogue == nil:
		return 0, errkind.Errorf(errkind.ErrDatabaseState, "This node does not provide databases.")
	}
	return number, nil
}

// parseBool returns a boolean parameter, or false if it is omitted.
func (args arguments) parseBool(name string) (bool, error) {
	text, present := args.lookup(name)
	value, err := strconv.ParseBool(text)
	if present && err != nil {
		return false, errkind.Errorf(errkind.ErrBadParameter,
			"%s must be true or false, not %q.", name, errkind.Truncate(text))
	}
	return value, nil
}

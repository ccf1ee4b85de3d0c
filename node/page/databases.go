package page

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/api"
	"github.com/protocol7/snakes/node/internal/dbhealth"
	"github.com/protocol7/snakes/node/internal/sizes"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/node/web"
)

const (
	// maxLargest is the number of collections that are shown for each database.
	maxLargest = 3
	// maxSearchedKeys is how many index entries one page may visit to find them, in all databases together.
	maxSearchedKeys = 200_000
)

// databaseList is the Databases section.
type databaseList struct {
	dialog
	Rows []databaseRow
	// Unused lists the atomic databases that have no row, such as "0-8, 10".
	Unused string
	// IsPartial is set if the search for the largest collections has not examined all keys.
	IsPartial bool
}

// databaseRow is a row in the table of Redis databases.
type databaseRow struct {
	metrics.DatabaseReport
	Path     string // of its keys; empty if the user may not browse them
	IsAtomic bool
	State    string
	Largest  []largeCollection
}

// IsOther reports whether the row aggregates the databases that are not listed individually.
func (d databaseRow) IsOther() bool { return d.Number == metrics.OtherDatabases }

// IsReady reports whether the database works normally.
func (d databaseRow) IsReady() bool { return d.State == dbhealth.Ready }

// largeCollection is one of the largest collections of a database.
type largeCollection struct {
	sizes.Collection
	Name string // without the prefix of the database
}

// Summary returns the number of elements, such as "3 fields".
func (c largeCollection) Summary() string { return (&table{of: c.Type, length: c.Len}).Summary() }

// showDatabases serves the databases that have keys, have received commands or need attention.
func (p *Page) showDatabases(w *web.Response, r *http.Request) error {
	if _, err := web.ParseQuery(r); err != nil {
		return err
	}
	list := databaseList{dialog: p.newDialog(w, sectionDatabases, "Databases")}
	list.Command = p.command("db list")
	view := api.RestrictView(p.api.Status.View(), w.Grant)
	reports := p.api.Metrics.Applications.Databases(w.Grant)
	inUse := p.api.Metrics.Applications.Keyspace(w.Grant)
	var unused []int
	health := make(map[int]dbhealth.Record)
	for _, record := range view.DatabaseHealth {
		number := record.Number
		health[number] = record
		_, hasKeys := inUse[number]
		switch {
		case slices.ContainsFunc(reports, func(r metrics.DatabaseReport) bool { return r.Number == number }):
		case stateOf(record) != dbhealth.Ready:
			reports = append(reports, metrics.DatabaseReport{Number: number})
		case !hasKeys && record.State == dbhealth.Ready: // one with keys is among "All others"
			unused = append(unused, number)
		}
	}
	list.Unused = verdict.FormatRanges(unused)
	for _, report := range reports {
		list.Rows = append(list.Rows, databaseRow{DatabaseReport: report})
	}
	slices.SortFunc(list.Rows, func(a, b databaseRow) int { return cmp.Compare(uint(a.Number), uint(b.Number)) })
	for i := range list.Rows {
		if row := &list.Rows[i]; !row.IsOther() {
			row.IsAtomic = p.isAtomic(row.Number)
			row.State = stateOf(health[row.Number])
		}
	}
	if list.Banner.MayRead {
		search := func() error {
			p.addKeys(&list, w.Grant, maxSearchedKeys/max(1, min(len(inUse), metrics.MaxDatabases)))
			return nil
		}
		if err := w.WithReadLimit(r.Context(), p.api.Limits.Reads, tableBytes, search); err != nil {
			return err
		}
	}
	return sendPage(w, http.StatusOK, "databases", list)
}

func (p *Page) isAtomic(number int) bool {
	return p.api.Databases.Store != nil && p.api.Databases.Store.HasHead(number)
}

// stateOf returns the health of a database in one word. An ordinary database has the zero record.
func stateOf(health dbhealth.Record) string {
	switch {
	case health.State != "" && health.State != dbhealth.Ordinary && health.State != dbhealth.Ready:
		return health.State
	case len(health.Warnings) > 0:
		return health.Warnings[0]
	}
	return dbhealth.Ready
}

// addKeys adds the link to the keys and the largest collections to each row. It visits at most maxKeys index
// entries for each.
func (p *Page) addKeys(list *databaseList, grant token.Grant, maxKeys int) {
	scoped := p.api.For(grant)
	var hints []string
	for _, hot := range scoped.HotKeys(maxConnections) {
		hints = append(hints, hot.Key)
	}
	for i := range list.Rows {
		row := &list.Rows[i]
		if row.IsOther() {
			continue
		}
		prefix := optionPrefix(row.Number, row.IsAtomic)
		row.Path = position{Prefix: prefix}.Path()
		if row.Usage == nil {
			continue
		}
		search := sizes.Search{Prefix: prefix, Hints: hints, Count: maxLargest, MaxKeys: maxKeys}
		search.Skip = func(key string) string {
			if prefix == "" {
				return databasePrefix(databaseOf(key))
			}
			return ""
		}
		largest, isComplete := scoped.LargestCollections(search)
		list.IsPartial = list.IsPartial || !isComplete
		for _, c := range largest {
			row.Largest = append(row.Largest, largeCollection{c, displayName(strings.TrimPrefix(c.Key, prefix))})
		}
	}
}

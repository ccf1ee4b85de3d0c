package redisimport

import (
	"errors"
	"slices"
	"strconv"

	"github.com/protocol7/snakes/cmd/snakes/redis"
)

// fieldSearch finds the hashes that have TTLs on fields. No command reports that for a whole hash, so
// each round requests the TTLs of one page of fields from every hash.
type fieldSearch struct {
	conn  *conn
	pages map[*record][]string // of the unfinished hashes: the cursor, followed by the fields
}

// findFieldTTLs sets hasFieldTTLs on records, and returns those that have not failed.
func (s *scanner) findFieldTTLs(records []*record) (_ []*record, err error) {
	if s.isSurvey || !s.sourceInfo.mayHaveFieldTTLs(s.config.Source.Database) {
		return records, nil
	}
	f := fieldSearch{s.conn, make(map[*record][]string)}
	for _, r := range records {
		if r.kind == "hash" {
			f.pages[r] = []string{"0"}
		}
	}
	for err == nil && len(f.pages) > 0 {
		if records, err = s.pipeline(records, step{f.sendScan, f.receiveFields}); err == nil {
			records, err = s.pipeline(records, step{f.sendTTLs, f.receiveTTLs})
		}
	}
	return records, err
}

func (f fieldSearch) sendScan(r *record) {
	if page := f.pages[r]; page != nil {
		f.conn.send("HSCAN", r.name, page[0], "COUNT", "200", "NOVALUES")
	}
}

func (f fieldSearch) receiveFields(r *record) (err error) {
	if f.pages[r] != nil {
		f.pages[r], err = f.conn.receive(pageLimit)
	}
	return f.finish(r, len(f.pages[r]) == 0, err)
}

func (f fieldSearch) sendTTLs(r *record) {
	if page := f.pages[r]; len(page) > 1 {
		f.conn.send(append([]string{"HPTTL", r.name, "FIELDS", strconv.Itoa(len(page) - 1)}, page[1:]...)...)
	}
}

func (f fieldSearch) receiveTTLs(r *record) (err error) {
	page := f.pages[r]
	if len(page) > 1 {
		var ttls []string
		ttls, err = f.conn.receive(pageLimit)
		r.hasFieldTTLs = slices.ContainsFunc(ttls, func(ttl string) bool { return ttl != "-1" && ttl != "-2" })
	}
	return f.finish(r, page == nil || page[0] == "0" || r.hasFieldTTLs, err)
}

// finish removes r from the search if it is done or has failed.
func (f fieldSearch) finish(r *record, isDone bool, err error) error {
	if isDone || err != nil {
		delete(f.pages, r)
	}
	if rejection, _ := errors.AsType[redis.ServerError](err); rejection.Code() == "ERR" {
		return nil // the server lacks the command or the option, so it predates TTLs on fields
	}
	return err
}

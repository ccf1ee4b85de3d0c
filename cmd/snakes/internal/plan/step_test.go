package plan

import (
	"net/http"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

func TestDecide(t *testing.T) {
	value := func(data, contentType string) *client.Value {
		return &client.Value{Data: []byte(data), ContentType: contentType}
	}
	expiring := &client.Value{Data: []byte("1"), ContentType: plainText, Ends: time.Unix(1, 0)}
	for _, row := range []struct {
		name       string
		have, want *client.Value
		isPartial  bool
		step       string
	}{
		{name: "absent", step: "unchanged a.lock"},
		{name: "new", want: value("1", ""), step: "add a.lock"},
		{name: "new and empty", want: value("", ""), step: "add a.lock"},
		{name: "default type", have: value("1", plainText), want: value("1", ""), step: "unchanged a.lock"},
		{name: "other value", have: value("1", plainText), want: value("2", ""), step: "change a.lock"},
		{name: "other type", have: value("1", "text/csv"), want: value("1", ""), step: "change a.lock"},
		{name: "TTL to remove", have: expiring, want: value("1", ""), step: "change a.lock"},
		{name: "unread", have: value("", plainText), isPartial: true, want: value("", ""), step: "change a.lock"},
		{name: "stale", have: value("1", plainText), step: "delete a.lock"},
		{name: "stale JSON", have: value(`{"a":1}`, "application/json"), step: "delete a.lock"},
		{name: "stale with TTL", have: expiring, step: "keep a.lock (it has a TTL)"},
		{name: "stale lock", have: value(`{"ID":"x"}`, "application/json"), step: "keep a.lock (it is a lock)"},
		{name: "stale hash", have: value(`{}`, "application/json; redis=hash"), step: "keep a.lock (it is a collection)"},
		{name: "stale stream", have: value(`{}`, "application/json; redis=stream"), step: "keep a.lock (it is a collection)"},
	} {
		var want *Digest
		if row.want != nil {
			want = new(DigestOf(*row.want))
		}
		if got := Decide(State{Key: "a.lock", Value: row.have, IsPartial: row.isPartial}, want); got.String() != row.step {
			t.Errorf("%s: got %q, want %q", row.name, got, row.step)
		}
	}
}

func TestOperationIsConditional(t *testing.T) {
	for _, row := range []struct {
		step      Step
		method    string
		condition client.Condition
	}{
		{Step{Action: Add}, http.MethodPut, client.Condition{Absent: true}},
		{Step{Action: Change, ETag: "v"}, http.MethodPut, client.Condition{ETag: "v"}},
		{Step{Action: Delete, ETag: "v"}, http.MethodDelete, client.Condition{ETag: "v"}},
	} {
		if got := row.step.Operation(client.Value{}); got.Method != row.method || got.Condition != row.condition {
			t.Errorf("%v: got %+v, want %s with %+v", row.step, got, row.method, row.condition)
		}
	}
}

func TestStepBack(t *testing.T) {
	for _, row := range []struct {
		state client.PastState
		want  Step
	}{
		{client.PastState{Covered: true, ETag: "old", CurrentETag: "new"}, Step{Action: Unchanged, ETag: "new"}},
		{client.PastState{Covered: true, Changed: true, ETag: "old", CurrentETag: "new"}, Step{Action: Change, ETag: "new"}},
		{client.PastState{Covered: true, Changed: true, ETag: "old"}, Step{Action: Add}},
		{client.PastState{Covered: true, Changed: true, CurrentETag: "new"}, Step{Action: Delete, ETag: "new"}},
		{client.PastState{Covered: true, Changed: true, Protected: true, Reason: "lock"}, Step{Action: Keep, Reason: "lock"}},
		{client.PastState{Reason: "gap\x1b"}, Step{Action: Keep, Reason: "gap "}},
	} {
		if got := stepBack(row.state); got != row.want {
			t.Errorf("%+v: got %#v, want %#v", row.state, got, row.want)
		}
	}
}

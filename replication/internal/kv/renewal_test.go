package kv

import (
	"bytes"
	"testing"

	"github.com/protocol7/snakes/replication/version"
)

func TestOnlyARecordWithTheValueOfItsBaseIsARenewal(t *testing.T) {
	base := Record{
		Key:         "session",
		Version:     version.Version{Dot: version.Dot{Origin: 1, Counter: 1}},
		ContentType: "text/plain",
		Value:       bytes.Repeat([]byte("v"), MinRenewalBytes),
	}
	for name, row := range map[string]struct {
		change func(*Record)
		want   bool
	}{
		"new expiry time":    {func(r *Record) { r.Ends = 7 }, true},
		"copy of the value":  {func(r *Record) { r.Value = bytes.Clone(r.Value) }, true},
		"other value":        {func(r *Record) { r.Value = bytes.ToUpper(r.Value) }, false},
		"other content type": {func(r *Record) { r.ContentType = "" }, false},
		"other key":          {func(r *Record) { r.Key = "renamed" }, false},
	} {
		next := base
		row.change(&next)
		if got := next.WithBase(base); got.IsRenewal() != row.want || (got.Base != nil) != row.want {
			t.Errorf("%s: got renewal %t with base %t, want %t", name, got.IsRenewal(), got.Base != nil, row.want)
		}
		modified := base.WithBase(base)
		row.change(&modified)
		if got := modified.IsRenewal(); got != row.want {
			t.Errorf("%s after WithBase: got renewal %t, want %t", name, got, row.want)
		}
	}
	base.Value = base.Value[1:]
	if base.WithBase(base).IsRenewal() {
		t.Error("a small value is reused")
	}
}

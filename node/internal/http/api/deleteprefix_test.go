package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/http/marker"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

func TestDeletePrefixGoesOnFromItsMarker(t *testing.T) {
	config, coordinator := fakes()
	began := seen.Of(someVersion(7).Dot)
	var asked []replication.PrefixDeletion
	coordinator.deletePrefix = func(d replication.PrefixDeletion) (replication.PrefixDeleted, error) {
		if d.Began != nil {
			if told := d.Began.Delivered(nil); told.Hash() != began.Hash() {
				t.Errorf("goes on from %v, want %v", told, began)
			}
			d.Began = nil
		}
		asked = append(asked, d)
		return replication.PrefixDeleted{Keys: 3, After: "user5", Began: began, Done: d.After != ""}, nil
	}
	n := start(t, config)
	want := `{"deleted":3,"marker":"user5,` + new(marker.Cache).Text(began) + "\"}\n"
	a := n.Request("DELETE", "/-/keys?prefix=user&limit=3", "")
	if a.StatusCode != 200 || a.Text != want || a.Header.Get("Snakes-Acks") != "2/3" {
		t.Fatalf("got %d %s %v, want %s", a.StatusCode, a.Text, a.Header, want)
	}
	given, _, _ := strings.Cut(strings.TrimPrefix(a.Text, `{"deleted":3,"marker":"`), `"`)
	if a := n.Request("DELETE", "/-/keys?all=1&marker="+given, ""); a.Text != `{"deleted":3,"marker":""}`+"\n" {
		t.Errorf("the last answer: got %s", a.Text)
	}
	if diff := cmp.Diff([]replication.PrefixDeletion{
		{Prefix: "user", Limit: 3, Time: 20 * time.Second, Author: "127.0.0.1"},
		{After: "user5", Time: 20 * time.Second, Author: "127.0.0.1"},
	}, asked); diff != "" {
		t.Errorf("asked for (-want +got):\n%s", diff)
	}
}

func TestDeletePrefixRefusesWhatMakesNoSense(t *testing.T) {
	config, coordinator := fakes()
	coordinator.deletePrefix = func(replication.PrefixDeletion) (replication.PrefixDeleted, error) {
		return replication.PrefixDeleted{}, replication.ErrUnknownMarker
	}
	n := start(t, config)
	for _, query := range []string{
		"", "?prefix=", "?all=0", "?all=1&prefix=a", "?prefix=-/x", "?prefix=a//b", "?prefix=a&limit=0", "?prefix=a&limit=-1", "?prefix=a&limit=x",
		"?prefix=a&marker=", "?prefix=a&marker=b", "?prefix=a&marker=a,b", "?prefix=a&marker=//,0", "?prefix=a&after=b", "?prefix=a&marker=a,0",
	} {
		if a := n.Request("DELETE", "/-/keys"+query, ""); a.StatusCode != 400 || a.Code(t) != "bad-parameter" {
			t.Errorf("%s: got %d, want 400 bad-parameter", query, a.StatusCode)
		}
	}
}

func TestOnlyKeysPlainRestrictsThePrefixOfADeletion(t *testing.T) {
	for plain, want := range map[bool]int{false: 200, true: 400} {
		config, coordinator := fakes()
		config.PlainKeys = plain
		coordinator.deletePrefix = func(replication.PrefixDeletion) (replication.PrefixDeleted, error) {
			return replication.PrefixDeleted{Done: true}, nil
		}
		if a := start(t, config).Request("DELETE", "/-/keys?prefix=2/", ""); a.StatusCode != want {
			t.Errorf("PlainKeys %t: got %d %s, want %d", plain, a.StatusCode, a.Text, want)
		}
	}
}

// The log line has the number of keys deleted so far, even if the client starts with a single key
// to get a marker.
func TestEachDeletionOfManyKeysIsInTheLog(t *testing.T) {
	config, coordinator := fakes()
	lines, log := webtest.Log(hclog.Info)
	config.Log, config.EventLog = log, log
	config.LookupToken = func(string) token.Grant { return token.Grant{Role: token.Write} }
	var keys int
	var done bool
	coordinator.deletePrefix = func(replication.PrefixDeletion) (replication.PrefixDeleted, error) {
		return replication.PrefixDeleted{Keys: keys, After: fmt.Sprint("user", keys), Began: seen.Of(someVersion(7).Dot), Done: done}, nil
	}
	n := start(t, config)
	marker := ""
	for _, step := range []struct {
		query, proxied string
		keys           int
		done           bool
		want           any // the number in the log; nil: there is no line
	}{
		{"prefix=user", "", 0, true, nil},
		{"prefix=user", "", 1, true, 1.0},
		{"prefix=user&limit=1", "", 1, false, nil},
		{"prefix=user", "", 500, false, 501.0},
		{"prefix=user", "", 20, true, 521.0},
		{"all=1", "10.1.2.3", 7, true, 7.0},
	} {
		keys, done = step.keys, step.done
		if marker != "" {
			step.query += "&marker=" + marker
		}
		a := n.Request("DELETE", "/-/keys?"+step.query, "", "X-Forwarded-For", step.proxied)
		var answer client.PrefixDeleted
		if err := json.Unmarshal([]byte(a.Text), &answer); err != nil || answer.Deleted != step.keys {
			t.Fatalf("%+v: got %s, %v", step, a.Text, err)
		}
		marker = answer.Marker
		var got any
		for _, line := range lines.Take(t) {
			if line["@message"] != "many keys deleted" {
				continue
			}
			got = line["keys"]
			address, _ := line["address"].(string)
			if line["role"] != "write" || !strings.HasPrefix(address, "127.0.0.1:") || strings.HasSuffix(address, " for 10.1.2.3") != (step.proxied != "") ||
				line["all"] != strings.HasPrefix(step.query, "all") {
				t.Errorf("%+v: got %v", step, line)
			}
		}
		if got != step.want {
			t.Errorf("%+v: got %v keys in the log", step, got)
		}
	}
}

func TestDeletePrefixReleasesItsCapacityWhileItWaits(t *testing.T) {
	config, coordinator := fakes()
	coordinator.deletePrefix = func(replication.PrefixDeletion) (replication.PrefixDeleted, error) {
		if used := config.Limits.Writes.Used(); used != 0 {
			t.Errorf("the request holds %d during the wait, want 0", used)
		}
		return replication.PrefixDeleted{Done: true}, nil
	}
	if a := start(t, config).Request("DELETE", "/-/keys?all=1", ""); a.StatusCode != 200 {
		t.Errorf("got %d %s, want 200", a.StatusCode, a.Text)
	}
}

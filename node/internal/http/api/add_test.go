package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// A value that is not a number must stay unchanged.
func TestAddAnswersWithTheSum(t *testing.T) {
	const most, least = "9223372036854775807", "-9223372036854775808"
	for _, row := range []struct {
		value, add string // "none": there is no value
		status     int
		want       string // the sum, or a part of the error
	}{
		{"none", "1", 200, "1"},
		{"none", "-5", 200, "-5"},
		{"none", "0", 200, "0"},
		{"41", "1", 200, "42"},
		{"41", "-42", 200, "-1"},
		{"41\n", "1", 200, "42"}, // as echo and many editors write it
		{" 007 ", "1", 200, "8"},
		{most, "-1", 200, "9223372036854775806"},
		{most, least, 200, "-1"},
		{"-1", least, 409, "overflow a 64-bit integer"},
		{most, "1", 409, "overflow a 64-bit integer"},
		{least, "-1", 409, "overflow a 64-bit integer"},
		{"", "1", 409, "not an integer"},
		{"4.5", "1", 409, "not an integer"},
		{"0x10", "1", 409, "not an integer"},
		{most + "0", "1", 409, "not an integer"},
		{"1", "", 400, "such as 1 or -5"},
		{"1", "1.5", 400, "such as 1 or -5"},
		{"1", most + "0", 400, "such as 1 or -5"},
	} {
		config, coordinator := fakes()
		coordinator.get = func(string, replication.Level) (replication.Record, replication.Receipt, error) {
			if row.value == "none" {
				return replication.Record{}, replication.Receipt{}, replication.ErrNotFound
			}
			return replication.Record{Version: someVersion(1), Value: []byte(row.value), ContentType: "a/b"}, replication.Receipt{}, nil
		}
		written := "nothing"
		coordinator.put = func(_ string, value []byte, contentType string, _ replication.Level) (replication.Receipt, error) {
			written = string(value) + " " + contentType
			return replication.Receipt{Version: someVersion(7), N: 3, Acks: 3}, nil
		}
		a := start(t, config).Request("POST", "/visits?add="+row.add, "")
		want := "nothing"
		if row.status == 200 {
			want = row.want + " a/b"
			if row.value == "none" {
				want = row.want + " text/plain; charset=utf-8"
			}
		}
		if a.StatusCode != row.status || !strings.Contains(a.Text, row.want) || row.status == 200 && a.Text != row.want || written != want {
			t.Errorf("%q and %q: got %d %s, and %s written, want %d %s and %s", row.value, row.add, a.StatusCode, a.Text, written, row.status, row.want, want)
		}
		if tag, seen := a.Header.Get("ETag"), a.Header.Get("Snakes-Seen"); tag != "" || row.status == 200 && seen != formatETag(someVersion(7)) {
			t.Errorf("%q and %q: got ETag %q and Snakes-Seen %q", row.value, row.add, tag, seen)
		}
	}
}

// Otherwise a counter of requests per minute would never reset.
func TestAddSetsATimeToLiveOnce(t *testing.T) {
	config, coordinator := fakes()
	var ends int64
	coordinator.get = func(string, replication.Level) (replication.Record, replication.Receipt, error) {
		return replication.Record{Version: someVersion(1), Value: []byte("1"), Ends: ends}, replication.Receipt{}, nil
	}
	n := start(t, config)
	for _, row := range []struct {
		ends int64
		ttl  string
		want string
	}{
		{0, "", ""},
		{0, "&ttl=60s", "Thu, 01 Jan 1970 00:01:00 GMT"},
		{5000, "", "Thu, 01 Jan 1970 00:00:05 GMT"},
		{5000, "&ttl=60s", "Thu, 01 Jan 1970 00:00:05 GMT"},
	} {
		ends = row.ends
		if a := n.Request("POST", "/visits?add=1"+row.ttl, ""); a.StatusCode != 200 || a.Header.Get("Expires") != row.want {
			t.Errorf("%+v: got %d, Expires %q", row, a.StatusCode, a.Header.Get("Expires"))
		}
	}
}

func TestAddRefusesWhatItWouldIgnore(t *testing.T) {
	config, _ := fakes()
	n := start(t, config)
	for _, row := range []struct {
		path, body, header string
		want               string
	}{
		{"/visits?add=1", "5", "", "400 bad-parameter"},
		{"/visits?add=1&ttl=keep", "", "", "400 bad-parameter"},
		{"/visits?add=1", "", "If-Match", "501 unsupported"},
		{"/visits?add=1", "", "If-None-Match", "501 unsupported"},
		{"/a/./b?add=1", "", "", "400 bad-key"},
	} {
		var headers []string
		if row.header != "" {
			headers = []string{row.header, "*"}
		}
		if a := n.Request(http.MethodPost, row.path, row.body, headers...); fmt.Sprint(a.StatusCode, " ", a.Code(t)) != row.want {
			t.Errorf("%+v: got %d %s", row, a.StatusCode, a.Text)
		}
	}
}

func TestTheTTLOfAnUpdateStartsWhenItIsApplied(t *testing.T) {
	for method, path := range map[string]string{"POST": "/k?add=1&ttl=1s", "PUT": "/k?value=keep&ttl=1s"} {
		config, coordinator := fakes()
		coordinator.get = func(string, replication.Level) (replication.Record, replication.Receipt, error) {
			coordinator.sinceEpoch += time.Minute // the update has waited for its key
			return replication.Record{Version: someVersion(1), Value: []byte("1")}, replication.Receipt{}, nil
		}
		n := start(t, config)
		if got, want := n.Request(method, path, "").Header.Get("Expires"), "Thu, 01 Jan 1970 00:01:01 GMT"; got != want {
			t.Errorf("%s: expires %q, want %q", path, got, want)
		}
		coordinator.noTime = replication.ErrClusterTimeUnknown
		if a := n.Request(method, path, ""); a.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("%s without the cluster time: got %d %s, want 503", path, a.StatusCode, a.Text)
		}
	}
}

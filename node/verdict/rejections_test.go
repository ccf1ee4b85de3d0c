package verdict

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

func TestRejectionsOfAllNodesFormOneTable(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	missing := client.RedisRejection{Command: "geoadd", Code: "UNSUPPORTED", Feature: "geospatial indexes", Count: 3}
	earlier, later := missing, missing
	earlier.Client, earlier.Last = "10.0.0.7:4000", now.Add(-time.Minute)
	later.Client, later.Last = "10.0.0.8:4000", now
	old := client.RedisRejection{Command: "set", Code: "TOOLARGE", Count: 1, Client: "10.0.0.9:1", Last: now.Add(-time.Second)}
	all[0].Members.RedisRejections = []client.RedisRejection{old, earlier}
	all[2].Members.RedisRejections = []client.RedisRejection{later}
	want := [][]string{
		{"GEOADD", "UNSUPPORTED", missing.Feature, "6", "10.0.0.8:4000 on c", "0s ago"},
		{"SET", "TOOLARGE", "-", "1", "10.0.0.9:1 on a", "1s ago"},
	}
	problems := Of(all, now).Problems
	if len(problems) != 1 || !reflect.DeepEqual(problems[0].Table.Rows, want) {
		t.Fatalf("got %+v, want one problem with the rows %q", problems, want)
	}
	if want := "redis-cli -u redis://10.0.0.3:9000 client list"; problems[0].Command != want {
		t.Errorf("got %q, want %q", problems[0].Command, want)
	}
}

func TestATransactionAboveTheLimitsIsReportedWithItsError(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	const detail = "the script exceeded its memory limit. This concerns script 7c7c in database 9."
	all[1].Members.RedisRejections = []client.RedisRejection{{Command: "eval", Code: "TOOLARGE", Detail: detail, Last: now}}
	problems := Of(all, now).Problems
	if len(problems) != 2 || problems[1].Node != "b" || !strings.Contains(problems[1].Do, detail) {
		t.Errorf("got %+v, want a problem of b with the error", problems)
	}
}

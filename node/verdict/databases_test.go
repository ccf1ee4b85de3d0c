package verdict

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/dbhealth"
)

func TestTheHealthOfADatabaseDecidesItsProblem(t *testing.T) {
	for _, row := range []struct {
		health dbhealth.Record
		code   Code
		word   Word
	}{
		{dbhealth.Record{State: dbhealth.Ready, Warnings: []string{dbhealth.Stalled}}, CodeDatabaseStalled, Degraded},
		{dbhealth.Record{State: dbhealth.Lost, Warnings: []string{dbhealth.Suspect}}, CodeDatabaseSuspect, Degraded},
		{dbhealth.Record{State: dbhealth.Unreadable, Unavailable: true}, CodeDatabaseUnreadable, Degraded},
		{dbhealth.Record{State: dbhealth.Restoring, Unavailable: true}, CodeRestoring, Degraded},
		{dbhealth.Record{State: dbhealth.Pending, WaitsFor: "c", Unavailable: true}, CodeDatabasePending, Degraded},
		{dbhealth.Record{State: dbhealth.Pending, WaitsFor: "c"}, CodeDatabasePending, OK},
		{dbhealth.Record{State: dbhealth.Ordinary}, CodeDatabaseOrdinary, OK},
		{dbhealth.Record{State: dbhealth.Converting}, CodeDatabaseConverting, Degraded},
	} {
		row.health.Number = 9
		all := views("a:+++|w", "b:+++|w", "c:+++|w")
		all[1].Members.DatabaseHealth = []dbhealth.Record{{Number: 8, State: dbhealth.Ready}, row.health}
		all[2].Members.DatabaseHealth = []dbhealth.Record{row.health}
		v := Of(all, now)
		if len(v.Problems) != 1 || v.Problems[0].Code != row.code || v.Word != row.word ||
			!strings.Contains(strings.ToLower(v.Problems[0].What), "database 9 ") {
			t.Errorf("%+v: got %+v, want %s with one problem %s", row.health, v, row.word, row.code)
		}
	}
}

func TestOnlyACopyCanBeCancelledByADrop(t *testing.T) {
	for _, isCopy := range []bool{false, true} {
		all := views("a:++|w", "b:++|w")
		all[1].Members.DatabaseHealth = []dbhealth.Record{{State: dbhealth.Converting, Copying: isCopy}}
		problems := Of(all, now).Problems
		if len(problems) != 1 || strings.Contains(problems[0].Do, "snakes db drop 0") != isCopy {
			t.Errorf("copy %t: got %+v", isCopy, problems)
		}
	}
}

func TestASharedDatabaseZeroDegradesTheClusterOnlyAfterARefusal(t *testing.T) {
	for hasRefused, want := range map[bool]Word{false: OK, true: Degraded} {
		all := views("a:++|w", "b:++|w")
		dbhealth.Set(&all[1].Members, []dbhealth.Record{{State: dbhealth.Ordinary, Unavailable: hasRefused}})
		problems := Of(all, now).Problems
		i := slices.IndexFunc(problems, func(p Problem) bool { return p.Code == CodeDatabaseShared })
		if i < 0 || problems[i].Word != want {
			t.Errorf("refused %t: got %+v, want %s with %v", hasRefused, problems, CodeDatabaseShared, want)
		}
	}
}

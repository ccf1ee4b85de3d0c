package metrics

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// keySizes is a store that maps keys to their disk space.
type keySizes struct {
	keys      map[string]int64
	databases map[int]disk.Usage
}

func (s keySizes) Usage(prefix string) (usage disk.Usage) {
	for key, size := range s.keys {
		if strings.HasPrefix(key, prefix) {
			usage = usage.Plus(disk.Usage{Keys: 1, Bytes: size})
		}
	}
	return usage
}

func (s keySizes) Databases() map[int]disk.Usage { return maps.Clone(s.databases) }
func (s keySizes) Expired() uint64               { return 7 }

func (s keySizes) DatabaseOf(key string) int {
	if _, exists := s.databases[dbnumber.Of(key)]; !exists {
		return token.NoDatabase
	}
	return dbnumber.Of(key)
}

func scrapeText(t *testing.T, m *Metrics) string {
	t.Helper()
	var text strings.Builder
	if err := m.Write(&text); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestApplicationsAreReportedByTokenNameAndDatabase(t *testing.T) {
	shop := token.Grant{Role: token.Write, Name: "shop", Prefix: "1/", MaxSize: 900}
	grants := []token.Grant{
		shop,
		{Role: token.Read, Name: "shop", Prefix: "1/"},
		{Role: token.Read, Name: "web", Prefix: "private/a/"},
		{Role: token.Read, Name: "web", Prefix: "private/"},
		{Role: token.Read, Name: "web", Prefix: "other/"},
		{Role: token.Admin},
	}
	m := New("")
	m.AddApplications(keySizes{
		keys:      map[string]int64{"1/a": 100, "10/a": 200, "private/a/x": 1, "private/b": 2, "other/c": 4},
		databases: map[int]disk.Usage{1: {Keys: 1, Expiring: 1, Bytes: 100}, 10: {Keys: 1, Bytes: 200}},
	}, func() []token.Grant { return grants })
	m.Applications.CountToken(shop, ProtocolRedis, Traffic{5, 2})
	m.Applications.CountToken(token.Grant{}, ProtocolHTTP, Traffic{1, 1})
	m.Applications.CountDatabase(1, Traffic{4, 2})
	m.Applications.CountDatabase(10, Traffic{1, 0})

	text := scrapeText(t, m)
	for _, want := range []string{
		`token_requests_total{protocol="redis",token="shop"} 5`, `token_errors_total{protocol="redis",token="shop"} 2`,
		`token_requests_total{protocol="http",token="admin"} 0`, `token_errors_total{protocol="http",token="(none)"} 1`,
		`token_bytes{token="shop"} 100`, `token_max_bytes{token="shop"} 900`, `token_keys{token="web"} 3`, `token_bytes{token="web"} 7`,
		`database_commands_total{db="1"} 4`, `database_errors_total{db="1"} 2`, `database_expiring_keys{db="1"} 1`, `database_bytes{db="10"} 200`,
		`keys_expired_total 7`,
	} {
		if !strings.Contains(text, "\nsnakes_"+want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
	if strings.Contains(text, "private") || strings.Contains(text, `token_keys{token="admin"}`) {
		t.Errorf("got a key prefix, or the usage of an unscoped token:\n%s", text)
	}
	tokens, databases := m.Applications.Tokens(shop), m.Applications.Databases(shop)
	if len(tokens) != 1 || tokens[0].Name != "shop" || len(databases) != 1 || databases[0].Number != 1 {
		t.Errorf("a scoped token sees %+v and %+v, want only its own figures", tokens, databases)
	}
	if got := m.Applications.Databases(token.Grant{Role: token.Read, Prefix: "private/"}); got != nil {
		t.Errorf("a token for plain keys sees the databases %+v", got)
	}
}

func TestApplicationSeriesAreBounded(t *testing.T) {
	const count = 1000
	store, m := keySizes{databases: make(map[int]disk.Usage)}, New("")
	m.AddApplications(store, func() []token.Grant { return nil })
	for i := range count {
		store.databases[i] = disk.Usage{Keys: 1, Bytes: int64(i)}
		m.Applications.CountDatabase(i, Traffic{Requests: 1})
		m.Applications.CountToken(token.Grant{Role: token.Read, Name: fmt.Sprint("app", i)}, ProtocolRedis, Traffic{Requests: 1})
	}
	text := scrapeText(t, m)
	for series, want := range map[string]int{
		`snakes_database_keys{`:                                 MaxDatabases + 1,
		`snakes_database_commands_total{`:                       MaxDatabases + 1,
		`snakes_token_requests_total{protocol="redis"`:          maxTokenCounters + 1,
		`snakes_database_keys{db="999"} 1`:                      1, // the largest
		fmt.Sprint(`_keys{db="other"} `, count-MaxDatabases):    1,
		fmt.Sprint(`_total{db="other"} `, count-MaxDatabases):   1,
		fmt.Sprint(`token="(other)"} `, count-maxTokenCounters): 1,
	} {
		if got := strings.Count(text, series); got != want {
			t.Errorf("%s: got %d series, want %d", series, got, want)
		}
	}
	if got := m.Applications.Total(ProtocolRedis).Requests; got != count {
		t.Errorf("got %d requests in total, want %d", got, count)
	}
}

func TestRedisLookupsAreCountedByResult(t *testing.T) {
	m := New("")
	m.NewCommands(nil).CountLookups(3, 2)
	var text strings.Builder
	if err := m.Write(&text); err != nil {
		t.Fatal(err)
	}
	const want = `# HELP snakes_redis_lookups_total Keys that Redis commands read, by whether they existed.
# TYPE snakes_redis_lookups_total counter
snakes_redis_lookups_total{result="hit"} 3
snakes_redis_lookups_total{result="miss"} 2
`
	if !strings.Contains(text.String(), want) {
		t.Errorf("got %s, want it to contain %s", &text, want)
	}
}

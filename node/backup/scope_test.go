package backup_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/protocol7/snakes/node/backup"
)

func TestScopeSelectsKeys(t *testing.T) {
	keys := []string{"-/lost/1/a/-/v", "-x", "01/a", "1", "1/a", "1/b", "10/a", "10000/a", "shop:1"}
	for _, row := range []struct {
		database, prefix, text string
		want                   []string
	}{
		{"", "", "all keys", keys},
		{"1", "", "database 1", []string{"1/a", "1/b"}},
		{"1", "b", "prefix b in database 1", []string{"1/b"}},
		{"", "1", "prefix 1", []string{"1", "1/a", "1/b", "10/a", "10000/a"}},
		{"", "-", "prefix -", []string{"-x"}},
		{"0", "", "database 0", []string{"-x", "01/a", "1", "10000/a", "shop:1"}},
		{"0", "1", "prefix 1 in database 0", []string{"1", "10000/a"}},
	} {
		scope, err := backup.ParseScope(row.database, row.prefix)
		got := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !scope.Contains(key) })
		if err != nil || scope.String() != row.text || !slices.Equal(got, row.want) {
			t.Errorf("%s: got %s with %q, %v; want %q", row.text, scope, got, err, row.want)
		}
	}
	for _, row := range [][2]string{{"10000", ""}, {"-1", ""}, {"01", ""}, {"", "-/"}, {"", "/a"}, {"0", "1/"}} {
		if scope, err := backup.ParseScope(row[0], row[1]); err == nil {
			t.Errorf("%q: got %s, want an error", row, scope)
		}
	}
}

func TestGroupsAreBoundedButIncludeEveryDatabase(t *testing.T) {
	var g backup.Grouper
	groups := make(map[string]int)
	for i := range 1000 {
		groups[g.GroupOf(fmt.Sprintf("0user%04d:a", i))]++
		groups[g.GroupOf(fmt.Sprintf("0user%04d:b/c", i))]++
	}
	groups[g.GroupOf("7/a:b")]++
	groups[g.GroupOf("plain")]++
	if len(groups) != 102 || groups["0user0099:"] != 2 || groups["7/"] != 1 || groups[""] != 1801 {
		t.Errorf("got %d groups: %v", len(groups), groups)
	}
	g.Databases = onlyDatabase(9)
	if plain, stored := g.GroupOf("8/a"), g.GroupOf("9/a"); plain != "" || stored != "9/" {
		t.Errorf("got the groups %q and %q, want one only for the database that exists", plain, stored)
	}
	narrow := backup.Grouper{Within: "shop/cart/"}
	if got := narrow.GroupOf("shop/cart/1"); got != "shop/cart/" {
		t.Errorf("got the group %q, want the selected prefix", got)
	}
}

type onlyDatabase int

func (d onlyDatabase) HasDatabase(number int) bool { return number == int(d) }

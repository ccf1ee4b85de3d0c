package admin

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/token"
)

// maxListed limits the listed databases, because each one costs a little CPU time even while it is empty.
const maxListed = 256

// ParseList parses the values of --atomic-db into Config.Listed. A value has numbers and ranges that are separated
// by commas or spaces, and each may end with ":redeliver", as in "0-8,9:redeliver". Ranges may overlap.
func ParseList(values []string) (map[int]head.Settings, error) {
	listed := make(map[int]head.Settings)
	isSeparator := func(c rune) bool { return c == ',' || unicode.IsSpace(c) }
	for _, item := range strings.FieldsFunc(strings.Join(values, ","), isSeparator) {
		numbers, redeliver := strings.CutSuffix(item, ":redeliver")
		first, last, ok := token.ParseDatabaseRange(numbers)
		if !ok {
			return nil, fmt.Errorf("%.40q is not a number or an ascending range from 0 to %d; "+
				"write, for example, 0-15 or 0-8,9:redeliver", item, token.MaxDatabase)
		}
		for number := first; number <= last; number++ {
			listed[number] = head.Settings{Redeliver: redeliver || listed[number].Redeliver}
		}
		if len(listed) > maxListed {
			return nil, fmt.Errorf("more than %d databases are listed; use snakes db create for others", maxListed)
		}
	}
	return listed, nil
}

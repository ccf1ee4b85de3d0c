package command

import (
	"bytes"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// synonyms lists commands that differ only in their syntax, their direction or in whether they block.
var synonyms = []string{
	"lpop rpop lmpop blpop brpop blmpop",
	"lmove rpoplpush blmove brpoplpush",
	"lpush rpush lpushx rpushx linsert",
	"zpopmin zpopmax zmpop bzpopmin bzpopmax bzmpop",
	"zrem zremrangebyrank zremrangebyscore zremrangebylex",
	"sunionstore sinterstore sdiffstore",
	"zunionstore zinterstore zdiffstore zrangestore",
	"hset hmset hsetnx",
	"hdel hgetdel",
	"xdel xtrim",
	"del unlink",
	"exists touch",
	"getrange substr",
	"set setex psetex setnx mset msetnx",
	"getset getdel getex",
	"expire pexpire expireat pexpireat",
	"rename renamenx",
	"flushdb flushall",
	"wait waitaof",
	"publish spublish",
	"subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe",
}

func TestSynonymsDeclareTheSameEffects(t *testing.T) {
	for _, group := range synonyms {
		names := strings.Fields(group)
		first := byName[names[0]]
		for _, name := range names[1:] {
			c := byName[name]
			if c.Traits != first.Traits || c.Type != first.Type || (c.Undo == nil) != (first.Undo == nil) {
				t.Errorf("%s and %s differ in their traits (%b and %b), type or Undo",
					name, first.Name, c.Traits, first.Traits)
			}
		}
	}
}

// The flags and the documentation group come from Redis, so they reveal a trait that a new row has forgotten.
func TestTraitsAgreeWithTheFlagsAndTheGroup(t *testing.T) {
	for _, c := range registry {
		kind, _ := collection.ParseType(strings.Replace(c.Group, "sorted-set", "zset", 1))
		onlyShrinks := c.Type != collection.String && c.Flags&(Write|DenyOOM) == Write
		for problem, applies := range map[string]bool{
			"has another type than its group":            c.Type != kind,
			"disagrees with DenyOOM about Removes":       c.Has(Removes) != onlyShrinks,
			"pops or pushes without being for lists":     c.Has(Pops|Pushes) && c.Type != collection.List,
			"pops from a list without a way back":        c.Has(Pops) && !c.Has(Pushes) && c.Undo == nil,
			"can be undone but removes nothing":          c.Undo != nil && !c.Has(Removes),
			"stores a result without the trait Replaces": strings.HasSuffix(c.Name, "store") && !c.Has(Replaces),
		} {
			if applies {
				t.Errorf("%s %s", c.Name, problem)
			}
		}
	}
}

func TestUndoPutsElementsBackAtTheirEnd(t *testing.T) {
	elements := resp.List(bulk("a"), bulk("b"))
	withKey := resp.List(bulk("k"), elements)
	for _, test := range []struct {
		line  string
		reply resp.Reply
		want  string
	}{
		{"lpop k 2", elements, "lpush b a"},
		{"brpop k 0", resp.List(bulk("k"), bulk("a")), "rpush a"},
		{"lmpop 1 k right", withKey, "rpush b a"},
		{"lmpop 2 right count left", withKey, "lpush b a"},
		{"blmpop 0 1 left RIGHT count 2", withKey, "rpush b a"},
		{"zpopmin k", resp.List(bulk("a"), scoreReply(1)), "zadd nx 1 a"},
		{"lmove k other left left", bulk("a"), ""},
	} {
		args := bytes.Fields([]byte(test.line))
		c, _ := Find(args[0])
		if got := bytes.Join(c.UndoPop(args, test.reply), []byte(" ")); string(got) != test.want {
			t.Errorf("%s: got %q, want %q", test.line, got, test.want)
		}
	}
}

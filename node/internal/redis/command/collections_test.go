package command

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
)

func applyLine(entry *Entry, line string) resp.Reply {
	args := bytes.Fields([]byte(line))
	c, _ := Find(args[0])
	return c.applyToOne(entry, args, time.Now())
}

// stored returns an entry as it would be after a write and a read of its record.
func stored(e *Entry) *Entry {
	e.Encode()
	return &Entry{Exists: e.Exists, Type: e.Type, ContentType: e.ContentType, Value: e.Value, MaxValue: e.MaxValue}
}

// TestSharedMembersBehaveLikeTheRecord applies the same commands to one decoded entry, which keeps an index
// and a running size, and to an entry that is encoded and decoded after each command.
func TestSharedMembersBehaveLikeTheRecord(t *testing.T) {
	templates := [][]string{
		{"hset k M N", "hset k M N M N M N M N", "hdel k M M", "hincrby k M N", "hget k M", "hgetdel k fields 2 M M"},
		{"sadd k M M M M M", "srem k M M", "smismember k M M"},
		{"zadd k N M N M N M N M", "zadd k gt ch N M N M", "zincrby k N M", "zrem k M", "zrank k M", "zpopmin k", "zremrangebyrank k 3 4"},
		{"lpush k M M", "rpush k M M M", "rpop k", "lrem k N M", "lset k N M", "linsert k after M M", "ltrim k 1 -2", "rpoplpush k k"},
	}
	rapid.Check(t, func(t *rapid.T) {
		lines, limit := rapid.SampledFrom(templates).Draw(t, "type"), rapid.Int64Range(3, 500).Draw(t, "limit")
		shared, single := &Entry{MaxValue: limit}, &Entry{MaxValue: limit}
		for range 60 {
			words := strings.Fields(rapid.SampledFrom(lines).Draw(t, "command"))
			for i, word := range words {
				switch word {
				case "M":
					words[i] = fmt.Sprint(`m"`, rapid.IntRange(0, 50).Draw(t, "member"))
				case "N":
					words[i] = fmt.Sprint(rapid.IntRange(-3, 12).Draw(t, "number"))
				}
			}
			line := strings.Join(words, " ")
			got, want := applyLine(shared, line), applyLine(single, line)
			if valkeytest.Show(got) != valkeytest.Show(want) || want.Kind == resp.Error && single.Changed {
				t.Fatalf("%s: got %s, want %s; changed: %t", line, valkeytest.Show(got), valkeytest.Show(want), single.Changed)
			}
			single = stored(single)
		}
		if got := stored(shared).Value; !bytes.Equal(got, single.Value) {
			t.Fatalf("got %s, want %s", got, single.Value)
		}
	})
}

// TestEveryCommandChecksTheType runs each typed command on a value of every other type.
func TestEveryCommandChecksTheType(t *testing.T) {
	groups := map[string]collection.Type{
		"string": collection.String, "bitmap": collection.String, "hash": collection.Hash, "set": collection.Set,
		"sorted-set": collection.SortedSet, "list": collection.List,
	}
	// The other commands are valid with a key followed by ones. An empty line marks a command for any type.
	lines := map[string]string{
		"set": "set k v get", "setex": "", "psetex": "", "setnx": "", "mget": "", "mset": "", "msetnx": "",
		"delex": "delex k ifne v", "bitop": "bitop not k k",
		"hgetdel": "hgetdel k fields 1 f", "linsert": "linsert k after a b", "lmove": "lmove k k left left",
		"lmpop": "lmpop 1 k left", "zmpop": "zmpop 1 k min", "zlexcount": "zlexcount k - +",
		"zrangebylex": "zrangebylex k - +", "zrevrangebylex": "zrevrangebylex k + -", "zremrangebylex": "zremrangebylex k - +",
	}
	for _, c := range registry {
		own, isTyped := groups[c.Group]
		line, isSpecial := lines[c.Name]
		if !isSpecial {
			line = c.Name + strings.Repeat(" 1", max(c.Arity, -c.Arity)-1)
		}
		for _, create := range []string{"set k 1", "hset k 1 1", "sadd k 1", "zadd k 1 1", "rpush k 1"} {
			entry := new(Entry)
			applyLine(entry, create)
			entry = stored(entry)
			takesSets := own == collection.SortedSet && c.Flags&MovableKeys != 0 && c.Name != "zmpop"
			if !isTyped || c.Wait != nil || line == "" || entry.Type == own || takesSets && entry.Type == collection.Set {
				continue
			}
			if reply := applyLine(entry, line); !bytes.Equal(reply.Text, errWrongType.Text) || entry.Changed {
				t.Errorf("%s on a %s: %s", line, entry.Type, valkeytest.Show(reply))
			}
		}
	}
}

func TestObjectEncoding(t *testing.T) {
	long := strings.Repeat("x", 65)
	for line, want := range map[string]string{
		"hset k f v": "listpack", "hset k f " + long: "hashtable", "sadd k 1 2": "intset", "sadd k a": "listpack",
		"sadd k " + long: "hashtable", "zadd k 1 a": "listpack", "zadd k 1 " + long: "skiplist", "rpush k a": "listpack",
		"rpush k" + strings.Repeat(" "+long, 200): "quicklist",
	} {
		entry := new(Entry)
		applyLine(entry, line)
		if got := applyLine(stored(entry), "object encoding k"); string(got.Text) != want {
			t.Errorf("%.20s: got %s, want %s", line, got.Text, want)
		}
	}
}

// FuzzCollectionCommand applies an arbitrary command to arbitrary JSON.
func FuzzCollectionCommand(f *testing.F) {
	f.Add("hrandfield k -3 withvalues", uint8(0), `{"a":"1"}`)
	f.Add("spop k 2", uint8(1), `["a","b","c"]`)
	f.Add("zrange k (2 -inf byscore rev limit 1 1", uint8(2), `{"a":1,"b":0}`)
	f.Add("zunion 2 k k weights 0 inf aggregate min", uint8(2), `{"a":"inf"}`)
	f.Add("lmpop 1 k right count 2", uint8(3), `[]`)
	f.Add("lpos k a rank -1 maxlen 2", uint8(3), `["a","a"]`)
	f.Fuzz(func(t *testing.T, line string, kind uint8, value string) {
		args := bytes.Fields([]byte(line))
		if len(args) == 0 {
			return
		}
		c, found := Find(args[0])
		if !found || !c.Has(Decodes) {
			return
		}
		if _, ok := c.Check(args); !ok {
			return
		}
		data := []byte(value)
		entry := &Entry{Exists: true, Type: collection.Hash + collection.Type(kind%4), Value: data}
		reply := c.applyToOne(entry, args, time.Now())
		if string(data) != value || entry.Changed && (reply.Kind == resp.Error || c.Flags&Write == 0) {
			t.Fatalf("replied %s, and changed the value", valkeytest.Show(reply))
		}
		if entry.Encode(); entry.Changed && entry.Exists {
			if list, err := collection.Decode(entry.Type, entry.Value); err != nil || len(list) != entry.members.Len() {
				t.Fatalf("wrote %s: %v", entry.Value, err)
			}
		}
	})
}

func TestAnExpensivePatternIsRejectedInCollectionScans(t *testing.T) {
	t.Parallel()
	set := new(Entry)
	applyLine(set, "sadd s "+strings.Repeat("a", 500_000))
	got := applyLine(set, "sscan s 0 match *b*")
	if len(got.Items) != 2 || string(got.Items[0].Text) != "0" || len(got.Items[1].Items) != 0 {
		t.Errorf("a simple pattern: got %v, want the last page without members", got)
	}
	got = applyLine(set, "sscan s 0 match *"+strings.Repeat("a", 250)+"b")
	if got.Kind != resp.Error || !strings.HasPrefix(string(got.Text), CodeTooLarge) {
		t.Errorf("an expensive pattern: got %v, want %s", got, CodeTooLarge)
	}
}

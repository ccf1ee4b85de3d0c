package command

import (
	"bytes"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
	"github.com/protocol7/snakes/node/token"
)

// FuzzCommand applies arbitrary commands to arbitrary values and checks the invariants of Entry.
func FuzzCommand(f *testing.F) {
	f.Add("set k v ex 5", []byte("value"), int64(0))
	f.Add("setrange k 1000 v", []byte("value"), int64(5000))
	f.Add("bitpos k 1 -1 -1 bit", []byte("value"), int64(5000))
	f.Add("incrbyfloat k -1.5e10", []byte("17"), int64(5000))
	f.Add("getex k pxat 9223372036854775807", []byte{}, int64(1))
	f.Fuzz(func(t *testing.T, line string, value []byte, left int64) {
		const most = 100
		args := bytes.Fields([]byte(line))
		if len(args) == 0 || len(value) > most {
			return
		}
		c, found := Find(args[0])
		if !found || c.Apply == nil {
			return
		}
		if _, ok := c.Check(args); !ok {
			return
		}
		now := time.UnixMilli(1_700_000_000_000)
		before := Entry{Exists: left >= 0, MaxValue: most}
		if before.Exists {
			before.Value = value
		}
		if left > 0 {
			before.ExpiresAt = now.Add(time.Duration(left%1e9+1) * time.Millisecond)
		}
		original := bytes.Clone(value)

		after, again := before, before
		reply := c.Apply(&after, args, now)
		if got, want := valkeytest.Show(c.Apply(&again, args, now)), valkeytest.Show(reply); got != want {
			t.Errorf("first %s, then %s", want, got)
		}
		if !bytes.Equal(value, original) {
			t.Errorf("the bytes of the value before became %q", value)
		}
		if int64(len(after.Value)) > most {
			t.Errorf("the value has %d bytes", len(after.Value))
		}
		if !after.Exists && (after.Value != nil || !after.ExpiresAt.IsZero()) {
			t.Errorf("a value that does not exist is %+v", after)
		}
		if !after.ExpiresAt.IsZero() && !after.ExpiresAt.After(now) {
			t.Errorf("the value is kept, and ended at %v", after.ExpiresAt)
		}
		if reply.Kind == resp.Error && after.Changed {
			t.Errorf("%s, but the value changed", reply.Text)
		}
		if reply.Kind == resp.Error && bytes.ContainsAny(reply.Text, "\r\n") {
			t.Errorf("%q is not one line", reply.Text)
		}
	})
}

// TestBitsAreThoseOfTheValue compares the bit commands with the value written in zeros and ones.
func TestBitsAreThoseOfTheValue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		entry := &Entry{Exists: true, Value: rapid.SliceOfN(rapid.Byte(), 0, 4).Draw(t, "value")}
		ask := func(format string, args ...any) int64 {
			fields := bytes.Fields(fmt.Appendf(nil, format, args...))
			c, _ := Find(fields[0])
			return c.Apply(entry, fields, time.Now()).Integer
		}
		var digits string
		for _, b := range entry.Value {
			digits += fmt.Sprintf("%08b", b)
		}
		first := rapid.IntRange(0, 40).Draw(t, "first")
		last := rapid.IntRange(0, 40).Draw(t, "last")
		part := ""
		if end := min(last+1, len(digits)); first < end {
			part = digits[first:end]
		}
		if got, want := ask("bitcount k %d %d bit", first, last), strings.Count(part, "1"); got != int64(want) {
			t.Errorf("%d ones from %d to %d in %s, want %d", got, first, last, digits, want)
		}
		for _, bit := range []string{"0", "1"} {
			want := strings.Index(part, bit)
			if want >= 0 {
				want += first
			}
			if got := ask("bitpos k %s %d %d bit", bit, first, last); got != int64(want) {
				t.Errorf("the first %s from %d to %d in %s is at %d, want %d", bit, first, last, digits, got, want)
			}
		}
		ask("setbit k %d 1", first)
		if got := ask("getbit k %d", first); got != 1 {
			t.Errorf("bit %d is %d after it was set", first, got)
		}
	})
}

// TestSumsOfDecimals uses up to 15 digits. The sum may be wrong in later ones, as in Redis.
func TestSumsOfDecimals(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		thousandths := rapid.Int64Range(-1e14, 1e14)
		a, b := thousandths.Draw(t, "a"), thousandths.Draw(t, "b")
		write := func(n int64) string { return big.NewRat(n, 1000).FloatString(3) }
		entry := &Entry{Exists: true, Value: []byte(write(a))}
		reply := incrByFloat(entry, bytes.Fields([]byte("incrbyfloat k "+write(b))), time.Now())
		sum, ok := new(big.Rat).SetString(string(reply.Text))
		if !ok || sum.FloatString(3) != write(a+b) || !bytes.Equal(entry.Value, reply.Text) {
			t.Errorf("%s + %s = %s, want %s", write(a), write(b), reply.Text, write(a+b))
		}
	})
}

func TestLimitOfValues(t *testing.T) {
	entry := &Entry{MaxValue: 5}
	for line, fits := range map[string]bool{
		"set k 12345": true, "set k 123456": false, "append k 6": false, "setrange k 5 x": false,
		"setrange k 4 x": true, "setbit k 40 1": false, "setbit k 39 1": true, "getset k 123456": false,
		"setex k 5 123456": false, "setnx k 123456": false, "incrbyfloat k 1e5": false,
	} {
		entry.Exists, entry.Value = true, []byte("12345")
		args := bytes.Fields([]byte(line))
		c, _ := Find(args[0])
		reply := c.Apply(entry, args, time.Now())
		if refused := bytes.HasPrefix(reply.Text, []byte("TOOLARGE string exceeds maximum allowed size")); refused == fits {
			t.Errorf("%s: %s", line, valkeytest.Show(reply))
		}
	}
}

func TestDescriptionsComeFromTheRegistry(t *testing.T) {
	ask := func(line string) resp.Reply { return Describe(bytes.Fields([]byte(line))) }
	get := ask("command info get nosuch").Items
	if len(get) != 2 || string(get[0].Items[0].Text) != "get" || get[0].Items[1].Integer != 2 ||
		get[0].Items[3].Integer != 1 || get[1].Kind != resp.NullArray {
		t.Errorf("COMMAND INFO: %+v", get)
	}
	if n := ask("command count").Integer; int(n) != len(ask("command").Items) || n < 70 {
		t.Errorf("COMMAND COUNT: %d", n)
	}
	for line, want := range map[string]string{
		"command getkeys mset a 1 b 2":            "a b",
		"command getkeys eval return 2 x y z":     "x y",
		"command getkeys object encoding k":       "k",
		"command getkeys del a b c":               "a b c",
		"command getkeys zunion 2 a b withscores": "a b",
		"command getkeys get k":                   "k",
		"command getkeys ping":                    "ERR The command has no key arguments",
		"command getkeys eval return 4 x":         "ERR Invalid arguments specified for command",
		"command getkeys get":                     "ERR Invalid number of arguments specified for command",
		"command getkeys xdelex a b":              "ERR Invalid command specified",
	} {
		reply := ask(line)
		got := string(reply.Text)
		for i, key := range reply.Items {
			got += strings.Repeat(" ", min(i, 1)) + string(key.Text)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
	if docs := ask("command docs getdel").Items; len(docs) != 2 || docs[1].Kind != resp.Map ||
		string(docs[1].Items[1].Text) != "Deletes the value and returns it" {
		t.Errorf("COMMAND DOCS: %+v", docs)
	}
}

func TestUnknownCommandErrors(t *testing.T) {
	for line, want := range map[string]string{
		"nosuch a b\x01 " + strings.Repeat("x", 1000) + " y": "ERR unknown command 'nosuch', with args beginning with: 'a' 'b",
		"cluster slots":  "ERR unknown command 'cluster'",
		"module list":    "ERR unknown command 'module'",
		"xdelex log g 1": "UNSUPPORTED unknown command 'xdelex': snakes does not support this command",
		"move a 1":       "UNSUPPORTED unknown command 'move'",
	} {
		if got := string(Unknown(bytes.Fields([]byte(line))).Text); !strings.HasPrefix(got, want) || len(got) > 400 {
			t.Errorf("%.20s: got %q, want %q", line, got, want)
		}
	}
}

func TestRegistryRowsAreConsistent(t *testing.T) {
	if len(byName) != len(registry) {
		t.Errorf("%d rows have %d names", len(registry), len(byName))
	}
	for _, c := range registry {
		handlers := 0
		for _, isSet := range []bool{c.Apply != nil, c.Transact != nil, c.Handle != nil || c.Keyless != nil, c.Publish != nil, c.Has(RunsScript)} {
			if isSet {
				handlers++
			}
		}
		mayWrite := c.Flags&Write != 0 || c.Flags&(MovableKeys|ReadOnly) == MovableKeys
		_, isFound := Find([]byte(strings.ToUpper(c.Name)))
		_, isUnsupported := unsupported[c.Name]
		for problem, applies := range map[string]bool{
			"cannot be found":                       !isFound,
			"is listed as unsupported":              isUnsupported,
			"does not have exactly one handler":     handlers != 1,
			"has Apply but not exactly one key":     c.Apply != nil && (c.KeyArgs.First == 0 || c.KeyArgs.Last != c.KeyArgs.First),
			"has the wrong role for its flags":      (mayWrite || c.Publish != nil) != (c.Role >= token.Write),
			"needs no token":                        c.Role == token.None && c.Flags&NoAuth == 0 && c.Name != "ping",
			"blocks without Transact":               c.Wait != nil && c.Transact == nil,
			"declares a derived trait":              c.Has(Overwrites | Takes),
			"is a blind write but does not write":   c.Blind != nil && !mayWrite,
			"is a barrier or immediate key command": (c.Barrier || c.Immediate) && c.Handle == nil,
		} {
			if applies {
				t.Errorf("%s %s", c.Name, problem)
			}
		}
	}
}

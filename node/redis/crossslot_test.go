package redis

import (
	"strings"
	"testing"
)

func TestCrossSlotErrorsNameTheKeysAndAtomicDatabases(t *testing.T) {
	long := strings.Repeat("k", 100)
	server := newCluster().start(t, nil)
	for lines, want := range map[string]string{
		"msetnx a 1 b 2":                        `"a", "b"`,
		"lmove a b left right":                  `"a", "b"`,
		"copy a b":                              `"a", "b"`,
		"sunionstore a a b c d e f g":           `"a", "b", "c", "d", "e" and more`,
		`smove "a\r\n\xff" ` + long + "tail m":  `"a\r\n\xff", "` + long + `"...`,
		"watch a;watch b":                       `"a", "b"`,
		"watch old;unwatch;watch a b":           `"a", "b"`,
		"watch a;multi;set b 1;exec":            `"a", "b"`,
		"watch a;multi;flushdb;exec":            `"a"`,
		"multi;rename a b;exec":                 `"a", "b"`,
		`eval "redis.call('mget', 'a', 'b')" 0`: `"a", "b"`,

		`eval "redis.call('get', 'a') redis.call('get', 'hidden')" 1 a`:   `"a", "hidden"`,
		`eval "redis.call('get', 'a') redis.call('get', 'hidden')" 2 a b`: `"a", "hidden", "b"`,
		`watch a;multi;eval "redis.call('incr', 'hidden')" 0;exec`:        `"a", "hidden"`,
	} {
		client := server.dial()
		got := ""
		for line := range strings.SplitSeq(lines, ";") {
			client.send(line)
			got = client.reply()
		}
		for _, part := range []string{"-CROSSSLOT ", "snakes db create", ". Keys: " + want} {
			if strings.Count(got, part) != 1 {
				t.Errorf("%s: got %s, want %s once", lines, got, part)
			}
		}
	}
}

func TestCopyToAnotherDatabaseAdvisesOnlyTheNonAtomicSetting(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	for line, advisesAtomic := range map[string]bool{"copy a b db 2": false, "copy a b db 0": true} {
		client.send(line)
		got := client.reply()
		if !strings.HasPrefix(got, "-CROSSSLOT ") || !strings.Contains(got, "multi-key=non-atomic") {
			t.Errorf("%s: got %s, want CROSSSLOT and the name of the setting", line, got)
		}
		if strings.Contains(got, "snakes db create") != advisesAtomic {
			t.Errorf("%s: got %s, want advice on an atomic database: %v", line, got, advisesAtomic)
		}
	}
}

//go:build e2e

package check

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// TestRunFindsWhatIsWrongWithCommands has two servers that lead to one node. Each case says what
// they make of a command.
func TestRunFindsWhatIsWrongWithCommands(t *testing.T) {
	type do = func(words ...string) string
	seldom := func() bool { return rand.IntN(10) == 0 }
	for name, c := range map[string]struct {
		change func(words []string, do do) string
		want   string // part of what is wrong; empty: nothing is
	}{
		"nothing": {func(words []string, do do) string { return do(words...) }, ""},
		"a session is there at times": {func(words []string, do do) string {
			if strings.HasPrefix(words[0], "GET") && seldom() {
				return "$-1\r\n"
			}
			return do(words...)
		}, "(Redis commands) is not linearizable"},
		"a session is not stored": {func(words []string, do do) string {
			if words[0] == "SET" && words[3] == "EX" && seldom() {
				return "+OK\r\n"
			}
			return do(words...)
		}, "(Redis commands) is not linearizable"},
		"a lock is free for all": {func(words []string, do do) string {
			if words[0] == "SET" && words[3] == "NX" {
				words = append(words[:3], words[4:]...)
			}
			return do(words...)
		}, "mutex"},
		"a lock is not renewed": {func(words []string, do do) string {
			if words[0] == "EVAL" && words[1] == renewScript {
				return ":1\r\n"
			}
			return do(words...)
		}, "mutex"},
		"a count is missing": {func(words []string, do do) string {
			if words[0] == "INCR" && seldom() {
				return do("GET", words[1])
			}
			return do(words...)
		}, "returned the same number"},
		"a count is done twice": {func(words []string, do do) string {
			if words[0] == "INCR" && seldom() {
				do(words...)
			}
			return do(words...)
		}, "applied twice"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := startNode(t).Host
			cfg := Config{Prefix: "check", Round: 3 * time.Second, Load: 100, Redis: true}
			for range 2 {
				cfg.Servers = append(cfg.Servers, between(t, node, c.change))
			}
			lasts := 30 * time.Second
			if c.want == "" {
				lasts = 6 * time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			defer cancel()
			result, err := Run(ctx, cfg)
			wrong := strings.Join(result.Wrong, "\n")
			if err != nil || !strings.Contains(wrong, c.want) || (wrong == "") != (c.want == "") {
				t.Errorf("got %v, %+v, %.1000s; want %q", err, result.Counts, wrong, c.want)
			}
		})
	}
}

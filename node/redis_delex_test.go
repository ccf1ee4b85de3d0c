package node

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestDelexInBothKindsOfDatabase(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	steps := [][2]string{
		{"delex NAME, delex NAME ifeq a, delex NAME ifne a", "0, 0, 0"},
		{"set NAME a, delex NAME ifeq b, delex NAME IFNE a, delex NAME IFEQ a, get NAME", "OK, 0, 0, 1, nil"},
		{"set NAME a, delex NAME ifne b, get NAME", "OK, 1, nil"},
		{`set NAME "", delex NAME ifne "", delex NAME ifeq "", delex NAME ifeq ""`, "OK, 0, 1, 0"},
		{"rpush NAME a, delex NAME ifeq a, delex NAME ifne a", "1, -WRONGTYPE ..., -WRONGTYPE ..."},
		{"delex NAME, exists NAME, set NAME a", "1, 0, OK"},
		{"delex NAME ifeq, delex NAME ifeq a ifne b", "-ERR wrong number..., -ERR wrong number..."},
		{"delex NAME if a, delex NAME ifdeq 0123456789abcdef", "-ERR syntax error, -UNSUPPORTED ..."},
		{"eval return(redis.call([[DELEX]],KEYS[1],[[ifeq]],[[a]])) 1 NAME", "1"},
	}
	r.untilForwarded(1, func(sender int, key string) {
		for _, database := range []string{"9", "1"} {
			c := r.dial(sender, nodetest.AdminToken)
			c.Want("select "+database, "OK")
			for _, step := range steps {
				wantPipeline(c, strings.ReplaceAll(step[0], "NAME", key), step[1])
			}
		}
	})
	r.untilForwarded(1, func(sender int, key string) {
		r.admin[sender].Want("eval return(redis.call([[delex]],KEYS[1])) 1 "+key, "0")
	})
}

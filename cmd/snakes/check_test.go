package main

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/check"
)

func TestCheckAdvisesDeletingTheKeysOfBothProtocols(t *testing.T) {
	for _, redisPrefix := range []string{"", "0/"} {
		got := formatCheckResult(check.Result{Prefix: "run", RedisPrefix: redisPrefix, Recovered: true}, "", "")
		if !strings.Contains(got, "snakes delete --prefix run\n") ||
			strings.Contains(got, "snakes delete --prefix 0/run\n") != (redisPrefix != "") {
			t.Errorf("with the Redis prefix %q: got %s", redisPrefix, got)
		}
	}
}

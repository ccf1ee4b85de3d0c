package redis

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
)

func TestLocalReadsNeedNoMajority(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	large := strings.Repeat("x", 32<<10)
	client.want("set small 1", "OK", "set large "+large, "OK", "hset h f v", "1", "xadd stream 1 f v", `"1-0"`)
	c.write("unpaged", "application/json; redis=list", `["`+large+`"]`)
	c.settle(0)
	c.failWith(replication.ErrNotReady)
	client.want("readonly", "OK")
	for _, line := range [][2]string{
		{"get small", `"1"`},
		{"get large", `"` + large + `"`},
		{"hget h f", `"v"`},
		{"exists h", "1"},
		{"get none", "nil"},
		{"type unpaged", "list"},
		{"llen unpaged", "-TRYAGAIN..."},
		{"object encoding stream", "-TRYAGAIN..."},
		{"xlen stream", "-TRYAGAIN..."},
		{"xlen none", "-TRYAGAIN..."},
		{"mget small h", "-TRYAGAIN..."},
	} {
		client.want(line[0], line[1])
	}
	client.want("readwrite", "OK")
	client.want("get small", "-TRYAGAIN...")
}

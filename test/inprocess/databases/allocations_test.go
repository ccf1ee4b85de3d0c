package databases

import (
	"io"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
)

func TestAPipelinedGetMakesFewAllocations(t *testing.T) {
	const keys, limit = 64, 8
	a, _, _ := embedded.RunThree(t, node.Config{})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	var pipeline []byte
	for i := range keys {
		c.Do("set", strconv.Itoa(i), "value")
		pipeline = redis.AppendCommand(pipeline, "get", strconv.Itoa(i))
	}
	want := strings.Repeat("$5\r\nvalue\r\n", keys)
	got := make([]byte, len(want))
	fewest := math.Inf(1)
	for range 200 { // the background work of the nodes only adds allocations
		fewest = min(fewest, testing.AllocsPerRun(1, func() {
			if _, err := c.Write(pipeline); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(c.In, got); err != nil || string(got) != want {
				t.Fatalf("got %q, %v", got, err)
			}
		}))
	}
	t.Logf("%.1f allocations per GET", fewest/keys)
	if fewest/keys > limit {
		t.Errorf("want at most %d", limit)
	}
}

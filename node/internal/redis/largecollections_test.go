package redis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/collection"
)

func TestDecodedCollectionsFollowTheirRecords(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	padding := strings.Repeat("x", 3000)
	client.want("hset h padding "+padding, "1")
	for i := range 40 { // each command overwrites the arguments of the previous one in the read buffer
		client.want(fmt.Sprintf("hset h f%02d v%02[1]d", i), "1")
	}
	for i := range 40 {
		client.want(fmt.Sprintf("hget h f%02d", i), fmt.Sprintf(`"v%02d"`, i))
	}

	// An HTTP client can replace the value behind the decoded members.
	before := c.record("h")
	client.want("hdel h f01", "1", "hset h f02 new", "0")
	c.write("h", before.ContentType, string(before.Value))
	client.want("hmget h f01 f02", `["v01" "v02"]`)

	c.write("h", before.ContentType, strings.Replace(string(before.Value), "v01", "w01", 1))
	client.want("hget h f01", `"w01"`)

	client.want("rpush l a a "+padding, "3")
	c.write("l", collection.Set.ContentType(), string(c.record("l").Value))
	client.want("scard l", "2")
}

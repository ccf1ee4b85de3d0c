//go:build system

package fulldisk

import (
	"crypto/rand"
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/volume"
)

func TestATokenIsRevokedOnFullDisks(t *testing.T) {
	t.Parallel()
	d := disks["ext4"]
	c := cluster.New(t, cluster.Options{Nodes: 3, Protected: true, Args: []string{"--checkpoint-size", "4MiB"}})
	var volumes []*volume.Volume
	for _, n := range c.Nodes() {
		v := d.new(t)
		t.Cleanup(n.KillIfRunning)
		n.Data = filepath.Join(v.Dir, "data")
		volumes = append(volumes, v)
	}
	c.Start()
	var created client.CreatedToken
	response := c.Node(0).Retry("POST", "/-/tokens?name=shop", "")
	must(t, response.Expect(201))
	must(t, json.Unmarshal([]byte(response.Body), &created))
	for _, v := range volumes {
		must(t, d.fill(v))
	}
	expect := func(status int) {
		t.Helper()
		for _, n := range c.Nodes() {
			c.Await(time.Minute, "a full disk", func() error {
				return n.Put("k"+rand.Text()+"?w=1", value).Expect(507)
			})
			must(t, n.Retry("GET", "/missing", "", "Authorization: Bearer "+created.Token).Expect(status))
		}
	}
	expect(404)
	must(t, c.Node(1).Retry("DELETE", "/-/tokens?id="+created.ID, "").Expect(200))
	expect(401)
}

//go:build system

package fulldisk

import (
	"crypto/rand"
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

// startWithToken returns a protected cluster, a stored token, and a function that fills the disk of a node.
func startWithToken(t *testing.T) (_ *cluster.Cluster, _ client.CreatedToken, fill func(node int)) {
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
	return c, created, func(node int) { must(t, d.fill(volumes[node])) }
}

func TestATokenCreatedBesideAFullDiskSurvivesAStoppedMember(t *testing.T) {
	t.Parallel()
	c, created, fill := startWithToken(t)
	fill(2)
	c.Await(time.Minute, "a full disk", func() error { return c.Node(2).Put("k"+rand.Text()+"?w=3", value).Expect(507) })
	must(t, c.Node(0).Retry("POST", "/-/tokens?name=other", "").Expect(201))
	c.Node(1).Stop()
	for _, n := range []*cluster.Node{c.Node(0), c.Node(2)} {
		must(t, n.Retry("GET", "/-/tokens", "").Expect(200)) // reads the record as a confirmation does
		must(t, n.Retry("GET", "/missing", "", "Authorization: Bearer "+created.Token).Expect(404))
	}
}

func TestATokenIsRevokedOnFullDisks(t *testing.T) {
	t.Parallel()
	c, created, fill := startWithToken(t)
	for i := range c.Nodes() {
		fill(i)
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
	must(t, c.Node(2).Retry("PUT", "/-/tokens?name=shop&max-size=1GiB", "").Expect(200)) // the record grows
	must(t, c.Node(1).Retry("DELETE", "/-/tokens?id="+created.ID, "").Expect(200))
	expect(401)
}

//go:build system

package fulldisk

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

func TestPhpredisRaisesOnAFullDiskWhileWorkersContinue(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "php")
	c := cluster.New(t, cluster.Options{Nodes: 1})
	n := c.Node(0)
	v := volume.New(t, volume.Kind{Type: "ext4", InMemory: true}, 80<<20)
	t.Cleanup(n.KillIfRunning)
	n.Data = filepath.Join(v.Dir, "data")
	c.Start()
	db := redis.NewClient(&redis.Options{Addr: n.Addr(), DB: 9, MaxRetries: -1, ReadTimeout: time.Minute})
	defer db.Close()
	must(t, db.Set(t.Context(), "kept", "v", 0).Err())
	must(t, db.RPush(t.Context(), "jobs", "a", "b").Err())
	defer cluster.Repeat(200*time.Millisecond, func() { _ = v.Fill(0) })() // the test waits for the effect
	c.Await(time.Minute, "new data is rejected", func() error {
		if err := db.RPush(t.Context(), time.Now().String(), "v").Err(); !strings.Contains(fmt.Sprint(err), "full") {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
	const want = `push=raised block=raised script=raised delete=["v",1] move=["a",1] record=["b",[1]] `
	got, err := exec.Command("php", "testdata/phpredis.php", n.Host, fmt.Sprint(n.Port), "9").CombinedOutput()
	if err != nil || string(got) != want {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

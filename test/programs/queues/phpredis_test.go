//go:build system && linux

package queues

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestPhpredisRaisesInAPartitionAndKeepsItsConnection(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "php")
	b := startSnakes(t)
	n, steps := b.Node(0), t.TempDir()
	script, err := filepath.Abs("testdata/phpredis_partition.php")
	cluster.Must(t, err)
	output := make(chan string, 1)
	go func() {
		out, err := n.Exec("php", script, n.Host, fmt.Sprint(n.Port), token, steps)
		output <- fmt.Sprint(out, err)
	}()
	step := func(name string, do func()) {
		file := filepath.Join(steps, name)
		b.Await(patience, "the step "+name, func() error {
			if len(output) > 0 {
				t.Fatalf("the worker has exited: %s", <-output)
			}
			_, err := os.Stat(file)
			return err
		})
		do()
		cluster.Must(t, os.Remove(file))
	}
	awaitReadiness := func(status int) {
		b.Await(patience, "a change of readiness", func() error { return n.Do("GET", "/-/ready", "").Expect(status) })
	}
	step("cut", func() { b.Cut([]int{0, appMachine}, []int{1, 2}) })
	step("notice", func() { awaitReadiness(503) })
	step("heal", func() {
		b.Heal()
		awaitReadiness(200)
		b.Await(patience, "a write", func() error {
			if reply := b.send(n.Addr()+"/9", "set", "probe", "v"); reply != "OK\n" {
				return fmt.Errorf("got %q", reply)
			}
			return nil
		})
	})
	if got, want := <-output, "unknown=raised block=raised unaware=raised retry=[1] connected=true <nil>"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

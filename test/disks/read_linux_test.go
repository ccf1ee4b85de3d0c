//go:build system

package disks

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// obeying returns a program that runs snakes without root's privilege to ignore the permissions of
// files.
func obeying(t *testing.T) string {
	binary := cluster.Binary(t)
	if os.Geteuid() != 0 {
		return binary
	}
	cluster.NeedPrograms(t, "setpriv")
	path := filepath.Join(t.TempDir(), "snakes")
	script := fmt.Sprintf("#!/bin/sh\nexec setpriv --bounding-set=-dac_override,-dac_read_search %s \"$@\"\n", binary)
	must(t, os.WriteFile(path, []byte(script), 0o700))
	return path
}

// fileOf returns the file of a key on a node.
func fileOf(t *testing.T, n *cluster.Node, key string) string {
	found, err := filepath.Glob(filepath.Join(n.Data, "keys", "*", key))
	if err != nil || len(found) != 1 {
		t.Fatalf("files of %s on %s: %v, %v", key, n, found, err)
	}
	return found[0]
}

// chmod changes the mode of all files of keys on nodes.
func chmod(t *testing.T, mode fs.FileMode, nodes ...*cluster.Node) {
	for _, n := range nodes {
		files, err := filepath.Glob(filepath.Join(n.Data, "keys", "*", "*"))
		if err != nil || len(files) == 0 {
			t.Fatalf("files of %s: %v, %v", n, files, err)
		}
		for _, file := range files {
			must(t, os.Chmod(file, mode))
		}
	}
}

// filed starts nodes that have the keys k0 to k9 only in files.
func filed(t *testing.T, nodes int) *cluster.Cluster {
	c := cluster.New(t, cluster.Options{Nodes: nodes, Binary: obeying(t)})
	c.Start()
	for i := range 10 {
		must(t, c.Node(0).Put(fmt.Sprint("k", i), "value").Expect(201))
	}
	c.AwaitConverged(time.Minute)
	restart(c)
	return c
}

func restart(c *cluster.Cluster) {
	for _, n := range c.Nodes() {
		n.Restart()
		c.AwaitMembers(time.Minute)
	}
}

// served returns an error unless each node returns all keys, alone and with the others.
func served(c *cluster.Cluster) error {
	var errs []error
	for _, n := range c.Nodes() {
		for i := range 10 {
			errs = append(errs, n.Get(fmt.Sprint("k", i, "?r=1")).Expect(200), n.Get(fmt.Sprint("k", i)).Expect(200))
		}
	}
	return errors.Join(errs...)
}

// The test covers the files of one node and those of all nodes.
func TestFilesThatBelongToAnotherUserForAWhileLeaveNoDamage(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			c := filed(t, nodes)
			if nodes > 1 {
				chmod(t, 0, c.Node(0))
				for i := range 5 {
					must(t, c.Node(0).Get(fmt.Sprint("k", i)).Expect(200))
				}
			}
			chmod(t, 0, c.Nodes()...)
			for _, n := range c.Nodes() {
				answer := n.Get("k9")
				if _, err := answer.ExpectProblem(503, "quorum"); err != nil || !strings.Contains(answer.Body, "the record cannot be read on the disk of ") {
					t.Errorf("got %s, want 503 and the cause", answer)
				}
			}
			chmod(t, 0o600, c.Nodes()...)
			c.Await(time.Minute, "all values to be served again", func() error { return served(c) })
			restart(c)
			must(t, served(c))
		})
	}
}

// The test injects errors into opening a file, querying its size, and reading it.
func TestSystemCallsThatFailForAWhileLeaveNoDamage(t *testing.T) {
	cluster.NeedPrograms(t, "strace")
	c := filed(t, 1)
	n := c.Node(0)
	for i, failure := range []string{"openat:error=EIO", "fstat:error=EIO", "read:error=EIO", "openat:error=ESTALE", "read:error=ESTALE"} {
		key := fmt.Sprint("k", i) // not read yet, so not cached
		stop := inject(t, n.PID(), fileOf(t, n, key), failure)
		if answer := n.Get(key); !strings.HasPrefix(failure, "fstat") { // a read does not need the result of fstat
			_, err := answer.ExpectProblem(503, "quorum")
			must(t, err)
		}
		stop()
		c.Await(time.Minute, "the value to be served after "+failure, func() error { return n.Get(key).Expect(200) })
	}
	n.Restart()
	must(t, served(c))
}

// inject makes a system call of a process fail for one file until stop is called.
func inject(t *testing.T, pid int, file, failure string) (stop func()) {
	call, _, _ := strings.Cut(failure, ":")
	cmd := exec.Command("strace", "-f", "-o", "/dev/null", "-p", fmt.Sprint(pid), "-P", file, "-e", "trace="+call, "-e", "inject="+failure)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	said, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	first := make([]byte, 1<<10)
	if size, err := said.Read(first); err != nil || !strings.Contains(string(first[:size]), "attached") {
		t.Fatalf("strace says %q, %v", first[:size], err)
	}
	return func() {
		must(t, cmd.Process.Signal(syscall.SIGTERM))
		_ = cmd.Wait() // the error only reports the signal
	}
}

// The file is removed once the node has access to its directory again.
func TestAFileThatCouldNotBeRemovedIsRemovedAfterARestart(t *testing.T) {
	c := filed(t, 1)
	n := c.Node(0)
	file := fileOf(t, n, "k0")
	must(t, os.Chmod(filepath.Dir(file), 0o500))
	must(t, n.Delete("k0").Expect(204))
	n.Stop() // with a checkpoint
	must(t, os.Chmod(filepath.Dir(file), 0o700))
	if _, err := os.Stat(file); err != nil {
		t.Fatalf("the file was removed all the same: %v", err)
	}
	n.Start()
	c.Await(time.Minute, "the file to be removed", func() error {
		if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("it is there: %v", err)
		}
		return nil
	})
	must(t, n.Get("k0").Expect(404))
}

// The node reports the loss until an operator accepts it, and keeps serving the records that are in
// files or on other nodes.
func TestANodeThatHasLostAPartOfItsJournalSaysSo(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Nodes: nodes})
			c.Start()
			n := c.Node(0)
			for i := range 10 {
				must(t, n.Put(fmt.Sprint("k", i), "value").Expect(201))
			}
			c.Await(time.Minute, "all values to have files", func() error {
				if files, err := filepath.Glob(filepath.Join(n.Data, "keys", "*", "k*")); err != nil || len(files) < 10 {
					return fmt.Errorf("%d have, %v", len(files), err)
				}
				return nil
			})
			n.Kill()
			segment, err := os.OpenFile(filepath.Join(n.Data, "journal", "0000000000000001"), os.O_RDWR, 0)
			must(t, err)
			_, err = segment.WriteAt(make([]byte, 4096), 0)
			must(t, errors.Join(err, segment.Close()))
			n.Start()
			c.AwaitMembers(time.Minute)
			c.Await(time.Minute, "all values to be served", func() error { return served(c) })

			const remark = "[!] writes may be missing: "
			status, _ := n.Exec(cluster.Binary(t), "status") // the exit code also reflects other problems
			if ready := n.Get("-/ready"); ready.Status != 200 || !strings.Contains(ready.Body, remark) || !strings.Contains(status, " may be missing writes") {
				t.Errorf("got %s and %s, want that writes may be missing", ready, status)
			}
			if out, err := n.Exec(cluster.Binary(t), "recover", "--accept-loss", "--yes"); err != nil || !strings.Contains(out, "The loss is accepted.") {
				t.Errorf("accept the loss: got %q, %v", out, err)
			}
			for range 2 {
				if ready := n.Get("-/ready"); ready.Status != 200 || strings.Contains(ready.Body, remark) {
					t.Errorf("after that was accepted: got %s", ready)
				}
				n.Restart()
				c.AwaitMembers(time.Minute)
			}
		})
	}
}

package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// The script's shell exits on SIGTERM. Its program ignores that signal, and exits at the end of its input.
func TestAChildIsDoneOnlyWhenItsProgramHasExited(t *testing.T) {
	const program = `sh -c 'trap "" TERM; echo begun; read line'`
	for name, row := range map[string]struct {
		script   string
		ownGroup bool
		marker   []string
	}{
		"process group": {program + "; true", true, nil},
		"terminal":      {program + "; true", false, []string{"SNAKES_LOCK=terminal"}},
		"another group": {"timeout 100 " + program + "; true", true, []string{"SNAKES_LOCK=another"}},
	} {
		for ending, end := range map[string]func(c *child, input io.Closer){
			"finishes":  func(_ *child, input io.Closer) { _ = input.Close() },
			"is killed": func(c *child, _ io.Closer) { c.terminate(0) },
		} {
			t.Run(name+" "+ending, func(t *testing.T) {
				stdin, input, err := os.Pipe()
				cluster.Must(t, err)
				defer input.Close()
				output, stdout, err := os.Pipe()
				cluster.Must(t, err)
				defer output.Close()
				cmd := exec.Command("sh", "-c", row.script)
				cmd.Stdin, cmd.Stdout, cmd.Env = stdin, stdout, append(os.Environ(), row.marker...)
				c := &child{cmd: cmd, ownGroup: row.ownGroup, marker: row.marker}
				cluster.Must(t, new(remoteCommands).startChild(c))
				cluster.Must(t, stdin.Close())
				cluster.Must(t, stdout.Close())
				_, err = bufio.NewReader(output).ReadString('\n')
				cluster.Must(t, err)

				c.send(syscall.SIGTERM)
				select {
				case <-c.done:
					t.Fatal("the child is done while its program is running")
				case <-time.After(2 * childPollInterval):
				}
				end(c, input)
				select {
				case <-c.done:
				case <-time.After(patience):
					t.Fatal("the child is not done")
				}
			})
		}
	}
}

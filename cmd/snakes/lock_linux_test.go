//go:build e2e

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/cluster"
)

// terminalJob is a command line that an interactive shell runs in the foreground of a pseudo-terminal.
type terminalJob struct {
	*testing.T
	dir      string
	keyboard *os.File
	program  int // the PID that the command line has written to the file "pid"
}

func startAtTerminal(t *testing.T, server, line string) *terminalJob {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	cluster.Must(t, err)
	cluster.Must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	cluster.Must(t, err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	cluster.Must(t, err)
	defer terminal.Close()
	j := &terminalJob{T: t, dir: t.TempDir(), keyboard: keyboard}
	shell := exec.Command("sh", "-i")
	shell.Dir = j.dir
	shell.Env = []string{"PATH=" + os.Getenv("PATH"), "SNAKES_SERVER=" + server, "GORACE=" + goRace()}
	shell.Stdin, shell.Stdout, shell.Stderr = terminal, terminal, terminal
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	cluster.Must(t, shell.Start())
	t.Cleanup(func() {
		_ = keyboard.Close()
		_ = shell.Process.Kill()
		_ = shell.Wait()
	})
	j.press(line + "\n")
	cluster.Await(t, patience, "the program", func() (err error) {
		j.program, err = strconv.Atoi(j.read("pid"))
		return err
	})
	return j
}

func (j *terminalJob) press(keys string) {
	_, err := j.keyboard.WriteString(keys)
	cluster.Must(j, err)
}

func (j *terminalJob) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(j.dir, name)) // it may not exist yet
	return strings.TrimSpace(string(text))
}

func (j *terminalJob) await(want string, get func() string) {
	j.Helper()
	cluster.Await(j, patience, want, func() error {
		if got := get(); got != want {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// state returns the state of the program: S if it sleeps, T if it is suspended, or Z if it has exited.
func (j *terminalJob) state() string {
	if p, err := procfs.NewProc(j.program); err == nil {
		if stat, err := p.Stat(); err == nil {
			return stat.State
		}
	}
	return "Z"
}

func TestJobControlReachesTheWholeJob(t *testing.T) {
	cluster.NeedPrograms(t, "setsid")
	server := startNode(t, node.Config{Data: t.TempDir()})
	const program = `sh -c 'echo $$ >pid; exec sleep 100'`
	const script = `sh -c '"$@"; true' sh `
	for i, command := range []string{"lock KEY", "watch --key KEY"} {
		run := func(name string, test func(t *testing.T, snakes string)) {
			t.Run(strings.Fields(command)[0]+" "+name, func(t *testing.T) {
				key := strings.ReplaceAll(name, " ", "") + strconv.Itoa(i)
				test(t, "echo data | snakes "+strings.Replace(command, "KEY", key, 1)+" -- ")
			})
		}
		run("prompts", func(t *testing.T, snakes string) {
			j := startAtTerminal(t, server, snakes+`sh -c 'echo $$ >pid; head -n 1 /dev/tty >typed'`)
			j.press("secret\n")
			j.await("secret", func() string { return j.read("typed") })
		})
		for name, launcher := range map[string]string{"suspends": script, "suspends a session": "setsid -w " + script} {
			run(name, func(t *testing.T, snakes string) {
				j := startAtTerminal(t, server, snakes+launcher+program)
				j.press("\x1a")
				j.await("T", j.state)
				j.press("fg\n")
				j.await("S", j.state)
				j.press("\x03")
				j.await("Z", j.state)
			})
		}
		run("dies with its group", func(t *testing.T, snakes string) {
			j := startAtTerminal(t, server, snakes+script+program)
			group, err := unix.IoctlGetInt(int(j.keyboard.Fd()), unix.TIOCGPGRP)
			cluster.Must(t, err)
			cluster.Must(t, syscall.Kill(-group, syscall.SIGKILL))
			j.await("Z", j.state)
		})
	}

	t.Run("Ctrl-Z without a shell does not suspend the renewals", func(t *testing.T) {
		j := startAtTerminal(t, server, "set +m; exec snakes lock alone -- "+
			`sh -c 'echo $PPID >pid; head -n 1 >typed; exec sleep 100'`)
		j.press("\x1acontinued\n")
		j.await("continued", func() string { return j.read("typed") })
		j.press("\x03")
		j.await("Z", j.state)
	})

	t.Run("standard error is closed", func(t *testing.T) {
		const stubborn = `sh -c 'trap "" TERM; echo $$ >pid; exec sleep 100'`
		j := startAtTerminal(t, server, "{ snakes lock closed --ttl 3s -- "+script+stubborn+"; echo $? >code; } 2>&1 | true")
		cluster.Must(t, exec.Command("snakes", "delete", "closed", "--server", server).Run())
		j.await("7", func() string { return j.read("code") })
		j.await("Z", j.state)
	})

	t.Run("an inherited child is spared", func(t *testing.T) {
		const logger = `mkfifo log; (cat log; echo logged >result) & `
		j := startAtTerminal(t, server, `sh -c '`+logger+`exec snakes lock inherited -- "$@" >log' sh `+
			`sh -c 'echo $PPID >pid; exec sleep 100'`)
		cluster.Must(t, syscall.Kill(j.program, syscall.SIGTERM))
		j.await("logged", func() string { return j.read("result") })
	})
}

//go:build e2e

package main

import (
	"crypto/rand"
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
	return startAtTerminalIn(t, t.TempDir(), server, line)
}

func startAtTerminalIn(t *testing.T, dir, server, line string) *terminalJob {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	cluster.Must(t, err)
	cluster.Must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	cluster.Must(t, err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	cluster.Must(t, err)
	defer terminal.Close()
	j := &terminalJob{T: t, dir: dir, keyboard: keyboard}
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

func (j *terminalJob) state() string { return stateOf(j.program) }

// stateOf returns the state of a process: S if it sleeps, T if it is suspended, or Z if it has exited.
func stateOf(pid int) string {
	if p, err := procfs.NewProc(pid); err == nil {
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

// jobShapes are scripts that run work.sh in different ways. That file takes a shared flock, which its descendants
// inherit, writes its PID, and executes its arguments.
var jobShapes = map[string]string{
	"pipeline":        `sh work.sh sleep 100 | cat`,
	"daemon":          `(setsid sh work.sh sleep 100 &); sleep 100`,
	"su":              `exec su nobody -s /bin/sh -c 'exec sh work.sh sleep 100'`,
	"timeout":         `timeout 100 sh work.sh sleep 100; true`,
	"setpriv":         `exec setpriv --reuid=65534 sh work.sh sleep 100`, // it clears the parent-death signal
	"fork loop":       `sh work.sh sh -c 'while [ -e pid ]; do (sleep 0.3 &); done'; true`,
	"stopped process": `sh work.sh sh -c 'trap exit TERM INT HUP; kill -STOP $$; while sleep 0.1; do :; done'; true`,
}

// guardedJob is a terminalJob that runs one of jobShapes.
type guardedJob struct {
	*terminalJob
	key, server      string
	snakes, guardian int
}

func startGuardedJob(t *testing.T, server, command, shape string) *guardedJob {
	dir := t.TempDir()
	cluster.Must(t, os.Chmod(dir, 0o777))
	for name, text := range map[string]string{
		"work.sh": "exec 9>held; flock -s 9; echo $$ >pid; exec \"$@\"\n",
		"job.sh":  "echo $PPID >guardian\n" + shape + "\n",
	} {
		cluster.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	j := &guardedJob{key: rand.Text(), server: server}
	line := "sh -c 'echo $$ >snakes; exec snakes " + strings.Replace(command, "KEY", j.key, 1) + " -- sh job.sh'"
	j.terminalJob = startAtTerminalIn(t, dir, server, line)
	j.snakes, _ = strconv.Atoi(j.read("snakes"))
	j.guardian, _ = strconv.Atoi(j.read("guardian"))
	if j.snakes == 0 || j.guardian == 0 {
		t.Fatalf("got the PIDs %d and %d", j.snakes, j.guardian)
	}
	j.await(strconv.Itoa(j.guardian), func() string {
		session, _ := unix.Getsid(j.guardian)
		return strconv.Itoa(session)
	})
	if strings.Contains(shape, "-STOP") {
		j.await("T", j.state)
	}
	return j
}

// work returns "ended" if work.sh and all its descendants have exited.
func (j *guardedJob) work() string {
	held, err := os.Open(filepath.Join(j.dir, "held"))
	cluster.Must(j, err)
	defer held.Close()
	if syscall.Flock(int(held.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		return "running"
	}
	cluster.Must(j, syscall.Flock(int(held.Fd()), syscall.LOCK_UN))
	return "ended"
}

func (j *guardedJob) kill(pid int, s syscall.Signal) { cluster.Must(j, syscall.Kill(pid, s)) }

func (j *guardedJob) awaitSnakes(state string) {
	j.Helper()
	j.await(state, func() string { return stateOf(j.snakes) })
}

func TestJobEndsWithSnakes(t *testing.T) {
	cluster.NeedPrograms(t, "setsid", "su", "timeout", "setpriv", "flock")
	if os.Getuid() != 0 {
		cluster.SkipMissing(t, "su and setpriv need root")
	}
	server := startNode(t, node.Config{Data: t.TempDir()})
	// After SIGKILL, the job must end long before the TTL. In all other cases, snakes must wait for it.
	ways := map[string]func(j *guardedJob){
		"SIGTERM":                 func(j *guardedJob) { j.kill(j.snakes, syscall.SIGTERM) },
		"SIGKILL of the guardian": func(j *guardedJob) { j.kill(j.guardian, syscall.SIGKILL) },
		"hang-up":                 func(j *guardedJob) { cluster.Must(j, j.keyboard.Close()) },
		"Ctrl-C":                  func(j *guardedJob) { j.press("\x03") },
		"SIGKILL of snakes": func(j *guardedJob) {
			j.kill(j.snakes, syscall.SIGKILL)
			j.await("ended", j.work)
		},
		"SIGKILL of the group": func(j *guardedJob) {
			j.kill(-j.snakes, syscall.SIGKILL)
			j.await("ended", j.work)
		},
		"Ctrl-Z": func(j *guardedJob) {
			j.press("\x1a")
			j.awaitSnakes("T")
			j.await("T", j.state)
			j.press("fg\n")
			j.await("false", func() string { return strconv.FormatBool(j.state() == "T") })
			j.press("\x03")
		},
		"SIGKILL after Ctrl-Z": func(j *guardedJob) {
			j.press("\x1a")
			j.awaitSnakes("T")
			j.kill(-j.snakes, syscall.SIGKILL)
			j.await("ended", j.work)
		},
	}
	run := func(name, command, shape string, end func(*guardedJob)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := startGuardedJob(t, server, command, shape)
			if j.work() != "running" {
				t.Fatal("the job is not running")
			}
			end(j)
			j.awaitSnakes("Z")
			if j.work() != "ended" {
				t.Error("the job has outlived snakes")
			}
			j.await("Z", func() string { return stateOf(j.guardian) })
		})
	}
	for name, shape := range jobShapes {
		for way, end := range ways {
			run(name+"/"+way, "lock KEY --ttl 5m", shape, end)
		}
		run(name+"/lost lock", "lock KEY --ttl 9s", shape, func(j *guardedJob) {
			holder := runHere(j.Context(), nil, "lock", j.key, "--list", "--server", j.server)
			if want := fmt.Sprintf("process %d at", j.snakes); !strings.Contains(holder.stdout, want) {
				j.Errorf("got %+v, want the holder %q", holder, want)
			}
			if got := runHere(j.Context(), nil, "delete", j.key, "--server", j.server); got.code != 0 {
				j.Fatalf("got %+v", got)
			}
		})
	}
	for _, way := range []string{"SIGTERM", "SIGKILL of snakes", "SIGKILL of the group"} {
		run("watch/"+way, "watch --key KEY", jobShapes["daemon"], ways[way])
	}
}

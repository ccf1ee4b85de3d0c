package readme

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ErrNoShell is returned by Run when this machine has no bash.
var ErrNoShell = errors.New("bash is not installed")

// doneMark begins the line that the shell prints after each command. No command prints this byte.
const doneMark = "\x1e"

// shell is a bash process that receives commands one at a time, so that the working directory,
// variables and jobs persist. When its input is closed, even by the exit of this process, it kills
// its jobs and exits.
type shell struct {
	cmd    *exec.Cmd
	input  io.WriteCloser
	output *os.File // output of the commands, each followed by doneMark
	hung   bool     // a command timed out, so the shell reads no more input
}

// startShell starts a shell in dir. elsewhere is [Options].Shell.
func startShell(elsewhere []string, dir string, env []string) (*shell, error) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		return nil, ErrNoShell
	}
	output, theirs, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("start the shell: %w", err)
	}
	defer theirs.Close()
	line := []string{bash, "--noprofile", "--norc"}
	if len(elsewhere) > 0 {
		line = slices.Concat(elsewhere, []string{"env", "-C", dir}, line)
	}
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = dir
	cmd.Env = env
	cmd.Stdout = theirs
	ownGroup(cmd)
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start the shell: %w", err), output.Close())
	}
	s := &shell{cmd: cmd, input: input, output: output}
	// Bash reports killed jobs in the middle of the output, unless the signal is trapped. A trap on
	// KILL never runs, but it suppresses the report.
	if _, err := io.WriteString(input, "trap : KILL; trap 'kill -9 $(jobs -p); wait' EXIT\n"); err != nil {
		return nil, errors.Join(fmt.Errorf("start the shell: %w", err), s.kill())
	}
	return s, nil
}

// cleanEnvironment returns the environment of this process without the variables that would affect
// the commands.
func cleanEnvironment(home, path string) []string {
	env := []string{"HOME=" + home, "CURL_HOME=" + home, "LC_ALL=C"}
	for _, e := range os.Environ() {
		name, value, _ := strings.Cut(e, "=")
		switch {
		case name == "HOME", name == "CURL_HOME", name == "LC_ALL", name == "BASH_ENV":
		case strings.HasPrefix(name, "SNAKES_"), strings.HasSuffix(strings.ToLower(name), "_proxy"):
		case name == "PATH" && path != "":
			env = append(env, "PATH="+path+string(os.PathListSeparator)+value)
		default:
			env = append(env, e)
		}
	}
	return env
}

// runCommand runs a command in the foreground and returns its output and exit code.
func (s *shell) runCommand(command string, timeout time.Duration) (string, int, error) {
	// Without /dev/null, the command would read the next commands as its standard input.
	return s.runLine("eval "+quoteWord(command)+" </dev/null 2>&1", timeout)
}

// startJob starts a single command in the background, with its output in a file. $!, %1 and so on
// are then the process of the command itself.
func (s *shell) startJob(command, log string, timeout time.Duration) error {
	_, _, err := s.runLine(command+" </dev/null >"+quoteWord(log)+" 2>&1 &", timeout)
	return err
}

func (s *shell) runLine(line string, timeout time.Duration) (string, int, error) {
	if s.hung {
		return "", 0, errors.New("the shell hangs in an earlier command")
	}
	script := line + "\nprintf '" + `\036` + "%d\\n' $?\n"
	if _, err := io.WriteString(s.input, script); err != nil {
		return "", 0, fmt.Errorf("write to the shell: %w", err)
	}
	if err := s.output.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return "", 0, fmt.Errorf("limit the command's time: %w", err)
	}
	var printed strings.Builder
	buffer := make([]byte, 4096)
	for {
		n, err := s.output.Read(buffer)
		printed.Write(buffer[:n])
		output, rest, found := strings.Cut(printed.String(), doneMark)
		if code, ended := strings.CutSuffix(rest, "\n"); found && ended {
			number, err := strconv.Atoi(code)
			return output, number, err
		}
		if err != nil {
			s.hung = true
			if errors.Is(err, os.ErrDeadlineExceeded) {
				err = fmt.Errorf("it has not ended after %v", timeout)
			} else if errors.Is(err, io.EOF) {
				err = errors.New("it ended the shell")
			}
			return output, 0, fmt.Errorf("%w, having printed %q", err, output)
		}
	}
}

// kill kills the shell and all its descendants, and waits for the shell and its jobs.
func (s *shell) kill() error {
	var errs []error
	if !s.hung {
		_, _, err := s.runLine("kill -9 $(jobs -p); wait", 10*time.Second)
		errs = append(errs, err)
	}
	// This kills a hung foreground command and the children of jobs. The shell has not been waited
	// for yet, so its group id cannot have been reused.
	errs = append(errs, killGroup(s.cmd.Process))
	// The error only reports the kill. Wait also closes the shell's input.
	_ = s.cmd.Wait()
	return errors.Join(append(errs, s.output.Close())...)
}

func quoteWord(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

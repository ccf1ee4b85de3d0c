package readme

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Options configures Run.
type Options struct {
	// Dir is where Run creates working directories. The caller removes it.
	Dir string

	// On is the kind of this machine: Run skips blocks for other kinds. Empty means that of the
	// reader.
	On string

	// Work is the working directory, which must exist. Empty means a new one in Dir.
	Work string

	// Shell runs the program in its last arguments somewhere else, such as on another machine,
	// where Dir and Work have the same paths. Empty means here.
	Shell []string

	// Path is a directory to put before PATH; empty means none.
	Path string

	// Env holds additional environment variables, each of the form NAME=value.
	Env []string

	// Rewrite returns the command to run in place of the one in the text; nil means no change.
	Rewrite func(command string) string

	// AwaitReady, if not nil, waits until a background command is ready, or returns an error. It
	// receives the command as the text shows it.
	AwaitReady func(ctx context.Context, command string) error

	// Patience limits how long commands of an "eventually" block, and the output of background
	// commands, may differ from the text. Zero means 15 s.
	Patience time.Duration

	// Timeout limits each command in the foreground. Zero means 60 s.
	Timeout time.Duration

	// Logf logs each command before it runs; nil means no log.
	Logf func(format string, args ...any)
}

// Mismatch is returned by Run if a command's output or exit code differs from the text.
type Mismatch struct {
	Command  Command
	Printed  string
	ExitCode int
}

// Error implements error.
func (m *Mismatch) Error() string {
	return fmt.Sprintf("line %d: $ %s\nexit code %d, want %d\nprinted:\n%s\nwant:\n%s",
		m.Command.Line, m.Command.Text, m.ExitCode, m.Command.Exit, m.Printed, strings.Join(m.Command.Output, "\n"))
}

// Run runs the commands of blocks in order. It stops at the first command that fails or does not
// match the text, and returns its error with the logs of the background commands. All processes
// that it started have exited when it returns.
func Run(ctx context.Context, blocks []Block, o Options) error {
	if o.Patience == 0 {
		o.Patience = 15 * time.Second
	}
	if o.Timeout == 0 {
		o.Timeout = time.Minute
	}
	if o.Rewrite == nil {
		o.Rewrite = func(command string) string { return command }
	}
	if o.Logf == nil {
		o.Logf = func(string, ...any) {}
	}
	r := runner{Options: o}
	err := r.runAll(ctx, blocks)
	if err != nil {
		err = errors.Join(err, r.backgroundLogs())
	}
	return errors.Join(err, r.stopShell())
}

// runner is the state of one Run.
type runner struct {
	Options
	shell *shell   // nil before the first command and after stopShell
	dir   string   // working directory of the shell
	logs  []string // of all background commands
}

func (r *runner) runAll(ctx context.Context, blocks []Block) error {
	for _, b := range blocks {
		if b.Mode == Skip || b.On != r.On {
			continue
		}
		if b.Fresh {
			if err := r.stopShell(); err != nil {
				return err
			}
		}
		if b.File != "" {
			if err := r.ensureShell(); err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(r.dir, b.File), []byte(b.Text), 0o600); err != nil {
				return err
			}
		}
		for _, c := range b.Commands {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := r.ensureShell(); err != nil {
				return err
			}
			r.Logf("line %d: $ %s", c.Line, c.Text)
			if err := r.runCommand(ctx, b.Mode, c); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *runner) runCommand(ctx context.Context, mode Mode, c Command) error {
	if c.Background {
		return r.runInBackground(ctx, c)
	}
	for start := time.Now(); ; {
		printed, code, err := r.shell.runCommand(r.Rewrite(c.Text), r.Timeout)
		if err != nil {
			return fmt.Errorf("line %d: $ %s: %w", c.Line, c.Text, err)
		}
		if code == c.Exit && MatchesOutput(printed, c.Output) {
			return nil
		}
		if mode != Eventually || time.Since(start) > r.Patience {
			return &Mismatch{Command: c, Printed: printed, ExitCode: code}
		}
		if err := sleepContext(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

func (r *runner) runInBackground(ctx context.Context, c Command) error {
	log := filepath.Join(r.Dir, fmt.Sprintf("background-line-%d.log", c.Line))
	r.logs = append(r.logs, log)
	// The child of the shell may create its log only after the first read below.
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		return err
	}
	if err := r.shell.startJob(r.Rewrite(c.Text), log, r.Timeout); err != nil {
		return fmt.Errorf("line %d: $ %s &: %w", c.Line, c.Text, err)
	}
	if r.AwaitReady != nil {
		if err := r.AwaitReady(ctx, c.Text); err != nil {
			return fmt.Errorf("line %d: $ %s &: %w", c.Line, c.Text, err)
		}
	}
	for start := time.Now(); ; {
		printed, err := os.ReadFile(log)
		if err != nil {
			return fmt.Errorf("line %d: read the output: %w", c.Line, err)
		}
		if containsOutput(string(printed), c.Output) {
			return nil
		}
		if time.Since(start) > r.Patience {
			return &Mismatch{Command: c, Printed: string(printed)}
		}
		if err := sleepContext(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
}

func sleepContext(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// ensureShell starts a shell in a new empty directory, if there is none.
func (r *runner) ensureShell() error {
	if r.shell != nil {
		return nil
	}
	home, err := os.MkdirTemp(r.Dir, "home-")
	if err != nil {
		return err
	}
	// Without a terminal curl prints its progress, which readers do not see.
	if err := os.WriteFile(filepath.Join(home, ".curlrc"), []byte("silent\nshow-error\n"), 0o600); err != nil {
		return err
	}
	r.dir = r.Work
	if r.dir == "" {
		r.dir, err = os.MkdirTemp(r.Dir, "work-")
		if err != nil {
			return err
		}
	}
	r.shell, err = startShell(r.Shell, r.dir, append(cleanEnvironment(home, r.Path), r.Env...))
	return err
}

// stopShell kills the shell and all background commands.
func (r *runner) stopShell() error {
	if r.shell == nil {
		return nil
	}
	s := r.shell
	r.shell = nil
	return s.kill()
}

// backgroundLogs returns the ends of all logs as an error, nil if there are none.
func (r *runner) backgroundLogs() error {
	var errs []error
	for _, path := range r.logs {
		log, err := os.ReadFile(path)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		errs = append(errs, fmt.Errorf("%s:\n%s", filepath.Base(path), log[max(0, len(log)-4000):]))
	}
	return errors.Join(errs...)
}

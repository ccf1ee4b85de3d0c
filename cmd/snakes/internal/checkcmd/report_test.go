package checkcmd

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/check"
	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
)

func TestCheckAdvisesDeletingTheKeysOfBothProtocols(t *testing.T) {
	for _, redisPrefix := range []string{"", "0/"} {
		got := formatResult(check.Result{Prefix: "run", RedisPrefix: redisPrefix, Recovered: true}, "", "")
		if !strings.Contains(got, "snakes delete --prefix run\n") ||
			strings.Contains(got, "snakes delete --prefix 0/run\n") != (redisPrefix != "") {
			t.Errorf("with the Redis prefix %q: got %s", redisPrefix, got)
		}
	}
}

func TestWrongAnswersAreShownEvenIfTheirReportCannotBeSaved(t *testing.T) {
	var stdout, stderr bytes.Buffer
	c := Checker{Console: cli.Console{Stdout: &stdout, Stderr: &stderr}, AddTarget: strings.Clone, ReportFile: filepath.Join(t.TempDir(), "none", "report")}
	lost := history.Violationf(history.LostWrite, "a write is lost")
	err := c.Report(check.Result{Violations: []history.Violation{lost}, History: history.New()})
	if !errors.Is(err, ErrViolation) || !strings.Contains(stdout.String(), "a write is lost") || !strings.Contains(stderr.String(), "could not save") {
		t.Errorf("got %v, %q, %q", err, &stdout, &stderr)
	}
}

func TestCheckSaysHowToGoOnWithItsFile(t *testing.T) {
	for kept, want := range map[string]string{"": "snakes delete --prefix xyz", "written.txt": "snakes check --resume written.txt"} {
		if got := formatResult(check.Result{Prefix: "xyz"}, "", kept); !strings.Contains(got, want) || strings.Count(got, "snakes ") != 1 {
			t.Errorf("with the file %q: got %s, want %s", kept, got, want)
		}
	}
}

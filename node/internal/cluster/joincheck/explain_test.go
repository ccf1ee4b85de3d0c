package joincheck

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/protocol7/snakes/membership"
)

func TestExplainAddsAdviceAndKeepsTheCause(t *testing.T) {
	for cause, want := range map[error]string{
		membership.ErrVacated:      "too long, and its data in my data is no longer valid; to rejoin, " + joinAsNew,
		membership.ErrRemoved:      "it left or was forgotten, and its data in my data is no longer valid; to rejoin, " + joinAsNew,
		membership.ErrOtherHistory: "; start without --join, or " + joinAsNew,
		membership.ErrOtherName:    "; start with the original --cluster, or use another data directory",
		membership.ErrCopy:         "(mv 'my data' 'my data'.copy) and start with --join",
		io.EOF:                     "EOF",
	} {
		if err := Explain(cause, "my data"); !errors.Is(err, cause) || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %q, want it to wrap %q and to end with %q", err, cause, want)
		}
	}
}

package errreply

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// codeForPhpredis returns the code that phpredis receives, or "raises" for ERR with the prefix.
func codeForPhpredis(reply resp.Reply) string {
	text := string(ForPhpredis(reply).Text)
	if strings.HasPrefix(text, "ERR AUTH") {
		return "raises"
	}
	return strings.Fields(text)[0]
}

func TestEveryKindOfErrorHasItsReply(t *testing.T) {
	want := make(map[string]string)
	for codes, names := range map[string]string{ // for a read and for a write
		"TRYAGAIN TRYAGAIN": "read-only joining behind declined fenced timeless not-synced suspended database-busy no-quorum overloaded",
		"TRYAGAIN raises":   "quorum unconfirmed deadline",
		"LOADING LOADING":   "starting stopping",
		"OOM OOM":           "memory-full quota",
		"NOPERM NOPERM":     "forbidden",
		"TOOLARGE TOOLARGE": "too-large",
		"ERR ERR":           "bad-span bad-key bad-parameter bad-backup bad-header bad-message protocol plain",
		"raises raises": `disk-full damaged internal database-state shared-keys unsupported canceled timeout
			ambiguous not-found pull-gone unknown-member member-alive maybe-alive last-member too-few-stay not-member
			leaving synced profiling not-spared minority no-majority removed other-cluster twin no-resource unauthorized host
			method length-required misdirected wrong-node precondition no-number token-state needs-force lock-held lock-lost not-a-lock
			history-state not-covered`,
	} {
		for name := range strings.FieldsSeq(names) {
			want[name] = codes
		}
	}
	for _, name := range errkind.WireNames() {
		err := errkind.ErrorByWireName(name)
		switch name {
		case "quorum":
			err = &replication.QuorumError{Written: replication.WrittenUnknown}
		case "ambiguous":
			err = new(membership.AmbiguousError)
		}
		if got := codeForPhpredis(ForRead(err)) + " " + codeForPhpredis(ForWrite(err)); got != want[name] {
			t.Errorf("%s: got %q, want %q", name, got, want[name])
		}
	}
}

func TestOnlyUnservedCommandsGetThePrefix(t *testing.T) {
	for _, row := range []struct {
		reply resp.Reply
		want  string
	}{
		{ForWrite(Error("ERR invalid")), "ERR"},
		{ForWrite(Unserved("ERR busy")), "raises"},
		{ForWrite(Limit{Text: "ERR a limit"}), "raises"},
		{NotRetryable(resp.Errorf("TRYAGAIN later"), PartlyWritten), "raises"},
		{resp.Reply{Kind: resp.Error, IsFailure: true, Text: []byte("ERR forwarded")}, "raises"},
	} {
		if got := codeForPhpredis(row.reply); got != row.want {
			t.Errorf("%s: got %s, want %s", row.reply.Text, got, row.want)
		}
	}
}

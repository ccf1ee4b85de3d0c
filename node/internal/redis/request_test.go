package redis

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/redisjson"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
)

func TestHTTPResultsSayWhetherACommandMayHaveWritten(t *testing.T) {
	overload := errreply.ForWrite(errkind.ErrOverloaded)
	quota := errreply.ForWrite(errkind.ErrQuota)
	for _, c := range []struct {
		reply                    resp.Reply
		mayHaveWritten, isScript bool
		want                     redisjson.Outcome
	}{
		{resp.StatusText("TRYAGAIN is a value"), true, false, redisjson.Succeeded},
		{resp.Errorf("ERR syntax error"), true, false, redisjson.Invalid},
		{errreply.ForWrite(errkind.ErrForbidden), true, false, redisjson.Unserved},
		{overload, true, false, redisjson.Overloaded},
		{errreply.NotRetryable(overload, errreply.PartlyWritten), true, false, redisjson.Unknown},
		{errreply.ForWrite(replication.ErrClosed), true, false, redisjson.Unavailable},
		{errreply.ForWrite(errkind.ErrNoQuorum), true, false, redisjson.Unavailable},
		{errreply.ForWrite(&replication.QuorumError{Written: replication.WrittenUnknown}), true, false, redisjson.Unknown},
		{errreply.ForWrite(replication.ErrDiskFull), false, false, redisjson.Failed},
		{quota, true, false, redisjson.NoSpace},
		{quota, false, true, redisjson.NoSpace},
		{quota, true, true, redisjson.Unknown},
		{overload, true, true, redisjson.Unknown},
		{errreply.ForWrite(errkind.ErrDatabaseBusy), true, false, redisjson.Unavailable},
		{errreply.ForWrite(errkind.ErrTransactionSize), true, false, redisjson.Unserved},
		{resp.Errorf("TRYAGAIN is the script's own text"), false, true, redisjson.Invalid},
	} {
		if got := resultOf(c.reply, c.mayHaveWritten, c.isScript).Outcome; got != c.want {
			t.Errorf("%s, %v, %v: got outcome %d, want %d", c.reply.Text, c.mayHaveWritten, c.isScript, got, c.want)
		}
	}
}

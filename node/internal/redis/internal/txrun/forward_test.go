package txrun

import (
	"bytes"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/script"
)

func FuzzReadReply(f *testing.F) {
	f.Add(appendReply(nil, resp.List(resp.OK, resp.Number(-1), resp.List(resp.Errorf("ERR no").Lacking(resp.LargeValues)))))
	f.Fuzz(func(t *testing.T, input []byte) {
		encoded := appendReply(nil, readReply(fields.NewReader(input)))
		r := fields.NewReader(encoded)
		if again := appendReply(nil, readReply(r)); !r.IsComplete() || !bytes.Equal(again, encoded) {
			t.Errorf("%x became %x in a round trip", encoded, again)
		}
	})
}

func FuzzDecode(f *testing.F) {
	config := &Config{ScriptContext: f.Context()}
	d := Decoder{Scripts: script.New(script.Config{})}
	names := &keyspace.Database{Keyspace: new(keyspace.Keyspace)}
	d.Open = func([]byte, int) (*Config, *keyspace.Database, error) { return config, names, nil }
	e := &Executor{Config: config}
	for _, line := range []string{"get key", "eval return 1 key", "blpop key 0", "xread block 0 streams key $"} {
		args := bytes.Fields([]byte(line))
		cmd, _ := command.Find(args[0])
		sent := e.newCommand(nil, &pipeline.Call{Command: cmd, Args: args})
		if cmd.Wait != nil {
			sent.kind = kindBlocking
		}
		request := sent.AppendRequest(nil)
		if _, err := d.Decode(9, request); err != nil {
			f.Errorf("%s: %v", line, err)
		}
		f.Add(request)
	}
	f.Fuzz(func(t *testing.T, request []byte) {
		remote, err := d.Decode(9, request)
		if remote.Keys != nil {
			remote.Keys.KnownKeys() // must not panic
		}
		if err == nil && remote.Run == nil {
			t.Error("the transaction cannot run")
		}
	})
}

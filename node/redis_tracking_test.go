package node

import (
	"fmt"
	"strings"
	"testing"
)

func TestTrackingInvalidatesWhatAClientHasCached(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	awaitRoster(t, a, b)
	writer, reader := a.DialRedis(t), b.DialRedis(t)
	writer.Want("select 1", "+OK")
	reader.Want("hello 3", "server...", "select 1", "+OK", "client caching yes", "-ERR...", "client tracking on optin", "+OK")

	// Only the read after CLIENT CACHING is tracked, and only until the first change.
	long := strings.Repeat("é", 200)
	reader.Want("client caching yes", "+OK", "mget a "+long, "_ _", "get untracked", "_")
	writer.Want("set untracked 1", "+OK", "set a 1", "+OK", "set a 2", "+OK")
	wantMessages(reader, "invalidate a")
	writer.Want("set "+long+" 1", "+OK")
	wantMessages(reader, "invalidate "+long)

	// An invalidation must follow the reply, or the client would keep a value that nobody tracks.
	reader.Want("client caching yes", "+OK", "multi", "+OK", "pttl b", "+QUEUED", "get c", "+QUEUED")
	writer.Want("set c 1", "+OK")
	reader.Want("ping", "+QUEUED", "exec", ":-2 1 +PONG")
	wantMessages(reader, "invalidate c")

	// A key that cannot be tracked must not stay cached.
	reader.Want("client tracking on optout", "+OK", "get "+long+long, "_")
	wantMessages(reader, "invalidate _")
	reader.Want("client caching no", "+OK", "get d", "_", "get e", "_", "del d", ":0", "del e", "invalidate e")
	wantMessages(reader, ":0")

	reader.Want("client tracking off", "+OK")
	if b.keyEvents.IsActive() || b.hub.HasSubscribers() {
		t.Error("the node still follows changes")
	}

	// Without a majority, the node may miss writes.
	reader.Want("client tracking on", "+OK", "get f", "_")
	a.Stop(t)()
	wantMessages(reader, "invalidate _")
}

func TestRedirectedTrackingCoversOtherNodesExpiriesAndFlushes(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{AnyKeys: true})
	awaitRoster(t, a, b)
	writer := a.DialRedis(t)
	for _, mode := range []string{"", " bcast noloop"} {
		reader, target := b.DialRedis(t), b.DialRedis(t)
		target.Want("hello 3", "server...")
		id := strings.TrimPrefix(target.Do("client", "id"), ":")
		reader.Want("select 1", "+OK", fmt.Sprint("client tracking on redirect ", id, mode), "+OK")

		reader.Want("get a", "$-1")
		a.Call(t, "PUT /2/plain 1").Want("20...")
		a.Call(t, "PUT /1/a 1").Want("20...")
		wantMessages(target, "invalidate a")
		for _, command := range []string{"flushdb", "flushall"} {
			reader.Want("get a", "1")
			writer.Want("select 1", "+OK", command, "+OK")
			wantMessages(target, "invalidate a")
			reader.Want("get a", "$-1")
			writer.Want("set a 1", "+OK")
			wantMessages(target, "invalidate a")
		}

		reader.Want("get a", "1")
		writer.Want("pexpire a 1500", ":1")
		wantMessages(target, "invalidate a")
		if reader.Do("get", "a") == "1" { // on a slow machine, it may have expired already
			wantMessages(target, "invalidate a")
		}
	}
}
